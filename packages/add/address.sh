# The address of the host. It stays as the machine has it now: from DHCP, or static.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of add.sh share their variables

is_address() {
  local LC_ALL=C byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])' group='[0-9a-fA-F]{1,4}'
  [[ $1 =~ ^($byte\.){3}$byte$ || $1 =~ ^($group:){7}$group$ || $1 =~ ^(($group:){0,6}$group)?::(($group:){0,6}$group)?$ ]]
}

refuse_taken_address() {
  local other taken
  while read -r other taken; do
    ! same_address "$address" "$taken" ||
      fail "the address $address is taken by the host $other" \
        "if this is that machine, run \`nix run .#add -- $other $target\`. Otherwise give it another address, or name one with --address; $outcome"
  done < <(of_hosts 'to_entries[] | select(.value.address) | "\(.key) \(.value.address)"')
}

# A machine that drops pings still answers ARP, or neighbor discovery.
refuse_answering_address() {
  local probe="PATH=\$PATH:/usr/sbin:/sbin; ping -c 2 -w 4 $address >/dev/null 2>&1 || ip neigh show to $address | grep -q REACHABLE"
  ! timeout --foreground 60 ssh -n "${ssh_options[@]}" "$target" "$probe" ||
    fail "the address $address is taken: another machine answers there" "choose a free one; $outcome"
}

# Sets $prefix_length, $gateway and $name_servers as the machine has them.
copy_static_settings() {
  local own length server
  while read -r own length; do
    if [[ $length =~ ^[0-9]+$ ]] && in_network "$address" "$own" "$length"; then prefix_length=$length; fi
  done < <(seen_value address | awk -v link="$link" '$1 == link { print $2, $4 }')
  [ -n "$prefix_length" ] ||
    fail "$address is in no network that $target has on $link" "choose an address in its network, or describe the host yourself (docs/hosts.md of hatrack); $outcome"

  while read -r server; do
    if is_address "$server" && same_family "$server" "$address"; then gateway=${gateway:-$server}; fi
  done < <(seen_value gateway | awk -v link="$link" '$1 == link { print $2 }')

  while read -r server; do
    if is_address "$server" && ! is_loopback "$server" && [[ " ${name_servers[*]} " != *" $server "* ]]; then name_servers+=("$server"); fi
  done < <(surveyed_value nameserver)
}

# Sets $address and $mac, and $prefix_length if the address is static.
propose_address() {
  find_way
  address=${wanted_address:-$arrival} mac='' prefix_length='' gateway='' name_servers=()
  if ! is_address "$address" || is_loopback "$address" || is_link_local "$address"; then
    fail "the other machines cannot reach $name at ${address:-an unknown address}" "name its address in the network of the cluster with --address; $outcome"
  fi
  refuse_taken_address

  # The address may be on another port than the one by which ssh has arrived.
  local interface own how holds=no
  while read -r interface own how _; do
    if same_address "$own" "$address"; then link=$interface origin=$how holds=yes; fi
  done < <(seen_value address)
  read -r link_kind link_mac _ <<<"$(of_link "$link")"
  [[ $link_kind != cable || ! $link_mac =~ ^[0-9a-f]{2}(:[0-9a-f]{2}){5}$ ]] || mac=$link_mac
  [ -z "$mac" ] || refuse_taken "MAC address $mac" macAddresses "$mac" "remove that host"

  [ $holds = yes ] || same_address "$address" "$arrival" || refuse_answering_address
  # The guards of `install` say what any other kind of interface needs.
  if [ -n "$mac" ] && [[ $origin = static || $holds = no && -n $wanted_address ]]; then copy_static_settings; fi
}

# refuse_other_lease TARGET: after `judge`. DHCP has just shown that it does not give the machine the host's address, at which alone its
# node can become Ready.
refuse_other_lease() {
  [[ -n $new_address && $(fact network.static) != *" $new_address "* && $ignore_network = no ]] || return 0
  fail "$name has the address $new_address, which $1 does not have now" \
    "change it in $host_folder/default.nix. Or reserve it for this machine in your router, and add --ignore-network; $outcome"
}
