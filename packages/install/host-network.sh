# Compares the address, prefix, gateway and DHCP of the interface by which ssh has arrived with what the host declares for it.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# Sets $counterparts to the host's interfaces that may be $link, if that is a VLAN, bond or bridge: the one with its name, or else all of
# its kind.
find_counterparts() {
  mapfile -t counterparts < <(fact network.virtual | awk -v kind="$link_kind" '$2 == kind { print $1 }')
  if [[ " ${counterparts[*]} " = *" $link "* ]]; then
    counterparts=("$link")
  elif [ ${#counterparts[@]} -gt 0 ]; then
    warn_once "$name has no $link, so install cannot tell whether its $link_kind (${counterparts[*]}) leads to the same network"
  fi
}

# is_link INTERFACE: whether this interface of the host is the one by which ssh has arrived.
is_link() {
  if [ ${#counterparts[@]} -gt 0 ]; then [[ " ${counterparts[*]} " = *" $1 "* ]]; else [ "$(find_link "$1")" = "$link" ]; fi
}

# ports_of INTERFACE: prints all that a bond or bridge of the host contains.
ports_of() { fact network.virtual | awk -v master="$1" '$1 == master { for (i = 3; i <= NF; i++) print $i }'; }

# carries INTERFACE: whether it is $link, or a bond or bridge that contains it.
carries() {
  local member
  for member in "$1" $(ports_of "$1"); do
    if is_link "$member"; then return; fi
  done
  return 1
}

# may_carry INTERFACE: whether it has a port that the machine's current system knows by another name, if at all.
may_carry() {
  local member
  [ "$link_kind" = cable ] || return 1
  for member in $(ports_of "$1"); do
    if [ -z "$(find_link "$member")$(fact network.virtual | awk -v member="$member" '$1 == member')" ]; then return; fi
  done
  return 1
}

judge_addresses() {
  local interface address length gateway counterparts others=()
  find_counterparts
  while read -r interface address length gateway; do
    same_family "$address" "$arrival" || continue
    if ! in_network "$arrival" "$address" "$length"; then
      # DHCP may add to a static address.
      if [ "$origin" = dynamic ] && has_fact network.dhcpByInterface "$interface true"; then continue; fi
      if [ ${#counterparts[@]} -le 1 ] && carries "$interface"; then others+=("$address/$length"); fi
      continue
    elif ! carries "$interface"; then
      may_carry "$interface" || continue
      warn_once "cannot tell whether $interface of $name contains $link, because its ports have other names now"
    fi
    same_address "$address" "$arrival" || new_address=$address moves=yes
    if in_network "$client" "$address" "$length"; then judge_prefix; else judge_gateway; fi
    return
  done < <(fact network.static)

  if has_own_choice; then
    unreachable "ssh has arrived at $arrival, but $name will choose another IPv6 address: connect to an IPv4 address, or declare this one with hatrack.staticAddress"
  elif is_ipv6 "$arrival" && follows_from_mac "$arrival" "$link_mac" && { [ "$origin" = dynamic ] || is_link_local "$arrival"; }; then
    return
  elif [ ${#others[@]} -gt 0 ]; then
    unreachable "ssh has arrived at $arrival on $link, but $name gives this port ${others[*]}, which is another network: correct hatrack.host.address or the prefix length"
  elif [ "$origin" = static ]; then
    unreachable "its address $arrival on $link is static, but $name does not configure it, and the network may have no DHCP: declare it with hatrack.host.address and hatrack.staticAddress (interface = \"${counterparts[0]:-$link_mac}\")"
  elif ! asks_dhcp; then
    unreachable "its address $arrival on $link is from DHCP, but $name does not use DHCP there: set networking.useDHCP, or declare the address with hatrack.staticAddress"
  elif [ -n "$new_address" ] && [[ $(fact network.static) != *" $new_address "* ]]; then
    warn_once "it has $arrival from DHCP, but the address of $name is $new_address: reserve that for $link_mac in the DHCP server, or declare it with hatrack.staticAddress"
  fi
}

# A client in the declared network is answered directly, which fails if it is behind a router. A single address (/32, /128) does not
# show how large its network is.
judge_prefix() {
  local own size current=''
  while read -r own size; do
    if [ -z "$size" ] || [ "$size" = "$(if is_ipv6 "$own"; then echo 128; else echo 32; fi)" ]; then continue; fi
    if in_network "$client" "$own" "$size"; then return; fi
    if in_network "$arrival" "$own" "$size"; then current=$size; fi
  done < <(seen_value address | awk -v link="$link" '$1 == link { print $2, $4 }')
  if [ -n "$current" ]; then
    unreachable "ssh has come from $client, outside $arrival/$current, but $name has $address/$length and would answer without the router: set the prefix length to $current"
  elif ! same_address "$client" "$arrival"; then
    warn_once "cannot tell whether $client is behind a router: $name has $address/$length, and will answer it directly"
  fi
}

# A client in another network is answered through the gateway, which must be one that works now.
judge_gateway() {
  local current known=()
  while read -r current; do
    same_family "$current" "$address" || continue
    if [ "$gateway" != - ] && same_address "$current" "$gateway"; then return; fi
    known+=("$current")
  done < <(seen_value gateway | awk -v link="$link" '$1 == link { print $2 }')
  if [ "$gateway" = - ]; then
    unreachable "ssh has come from $client, outside $address/$length, but $name has no gateway: set hatrack.staticAddress.gateway${known[0]:+ to ${known[0]}}"
  elif [ ${#known[@]} -gt 0 ]; then
    unreachable "ssh has come from $client through the gateway ${known[0]}, but that of $name is $gateway: correct hatrack.staticAddress.gateway"
  fi
}

asks_dhcp() {
  local interface uses answer
  answer=$(fact network.dhcp)
  while read -r interface uses; do
    is_link "$interface" || continue
    [ "$uses" != true ] || return 0
    answer=false
  done < <(fact network.dhcpByInterface)
  [ "$answer" = true ]
}
