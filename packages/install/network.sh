# Compares the way by which ssh has arrived with the network of the installer and of the new system.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# Sets $client, $arrival and $arrival_port as sshd sees them, and $link, $link_kind, $link_mac and $origin (dynamic or static) of the
# interface with that address. $link_kind is `direct` if the machine is this computer, and empty if it is unknown.
find_way() {
  local candidate address how
  read -r client _ arrival arrival_port <<<"$(seen_value connection)"
  : "${arrival_port:=${ssh_options[1]}}"
  link='' link_kind='' link_mac='' origin=''
  if [ -n "$arrival" ] && is_loopback "$arrival"; then
    link=lo link_kind=tunnel
    [ "$arrival_port" != "${ssh_options[1]}" ] || [ -n "$(ssh_setting proxyjump)$(ssh_setting proxycommand)" ] || link_kind=direct
    return
  fi
  while read -r candidate address how _; do
    if [ -n "$arrival" ] && [[ $arrival != *%* || ${arrival#*%} = "$candidate" ]] && same_address "$address" "$arrival"; then
      link=$candidate origin=$how
    fi
  done < <(seen_value address)
  # Without `ip`, the only interface with a signal is the way.
  [ -n "$link" ] || link=$(seen_value link | awk '$4 == 1 { count++; only = $1 } END { if (count == 1) print only }')
  [ -z "$link" ] || read -r link_kind link_mac _ <<<"$(of_link "$link")"
}

# of_link NAME: prints the kind of an interface, its MAC address, and whether it has a signal.
of_link() { seen_value link | awk -v link="$1" '$1 == link { print $2, $3, $4 }'; }

# find_link NAME-OR-MAC: prints the name of the machine's interface. udev's names are alternative names on some systems.
find_link() {
  { seen_value link | awk -v wanted="$1" '$1 == wanted || ($3 == wanted && ($2 == "cable" || $2 == "wlan")) { print $1 }' &&
    seen_value altname | awk -v wanted="$1" '$2 == wanted { print $1 }'; } | sed -n 1p
}

way() {
  case $link_kind in
  wlan) echo "Wi-Fi ($link)" ;;
  wwan | ppp) echo "a modem ($link)" ;;
  vlan) echo "a VLAN ($link)" ;;
  bond | bridge) echo "a $link_kind ($link)" ;;
  tunnel) echo "a VPN or tunnel ($link)" ;;
  *) echo "a virtual interface ($link)" ;;
  esac
}

# Both checks of an installation see the same, so only the first warns.
warn_once() { [ "$restarted" = yes ] || say "warning: $1"; }

# unreachable PROBLEM
unreachable() {
  if [ "$ignore_network" = yes ]; then warn_once "$1"; else problems+=("$1. If you know better, add --ignore-network"); fi
}

# choose_port VARIABLE WHO PORT...: finds the port that leads to a system whose sshd listens on these.
choose_port() {
  local -n chosen=$1
  local who=$2
  shift 2
  if [ -n "$port_after" ]; then
    chosen=$port_after
  elif [[ " $* " = *" $arrival_port "* ]]; then
    chosen=${ssh_options[1]}
  else
    chosen=$1
    [ "$arrival_port" = "${ssh_options[1]}" ] ||
      unreachable "port ${ssh_options[1]} is forwarded to its port $arrival_port, but $who listens on $1: forward a port to that, and name it with --port-after"
  fi
}

# An IPv6 address that the machine has chosen depends on its system, unless it follows from the MAC address.
has_own_choice() {
  is_ipv6 "$arrival" && { [ "$origin" = dynamic ] || is_link_local "$arrival"; } && ! follows_from_mac "$arrival" "$link_mac" &&
    ! is_host_address "$arrival"
}

is_host_address() { [ -n "$(fact address)" ] && same_address "$1" "$(fact address)"; }

# The installer of nixos-images gives each Ethernet port its static addresses and routes again, and asks DHCP. It creates no interface.
judge_way_to_installer() {
  find_way
  installer_port=$port
  if runs_installer; then return; fi
  choose_port installer_port "the installer" 22
  case $link_kind in
  '') warn_once "cannot tell by which interface ssh has arrived: the installer restores only Ethernet ports" ;;
  direct) ;;
  cable)
    [ -z "$origin" ] || ! has_own_choice ||
      unreachable "ssh has arrived at $arrival, but the installer will choose another IPv6 address: connect to an IPv4 address or a static one, or start the machine from a NixOS installation image"
    ;;
  *) unreachable "ssh has arrived by $(way), which the installer in memory does not restore: connect to the address of a plain Ethernet port, or start the machine from a NixOS installation image and set up the network there" ;;
  esac
}

# Also sets $new_address, if the new system may have another address than the one that ssh uses, and $moves if it will.
judge_way_to_system() {
  find_way
  local ports
  mapfile -t ports < <(fact sshPorts)
  choose_port system_port "$name" "${ports[@]}"
  new_address='' new_port=${port_after:-${ports[0]}} moves=no
  if [ -n "$(fact address)" ] && ! holds_host_address; then new_address=$(fact address); fi
  judge_declared_link
  if [ "$link_kind" = direct ]; then
    return
  elif [ -z "$(fact network.known)" ] || [ -z "$link_kind" ]; then
    warn_once "cannot tell whether $name will be reachable: make sure that it configures the interface by which ssh has arrived"
  elif [ "$link_kind" != cable ] && ! has_fact network.kinds "$link_kind"; then
    unreachable "ssh has arrived by $(way), which $name does not configure: connect to the address of a plain Ethernet port, or configure it in the host (networking.wireless, vlans, bonds or bridges)"
  elif [ -z "$origin" ]; then
    warn_once "cannot tell whether the address of $link is from DHCP, because \`ip\` is missing there"
  else
    judge_addresses
  fi
}

holds_host_address() {
  local address wanted
  wanted=$(fact address)
  while read -r _ address _; do
    if same_address "$address" "$wanted"; then return; fi
  done < <(seen_value address)
  return 1
}

# The interface of hatrack.staticAddress must exist and be plugged in.
judge_declared_link() {
  local wanted found
  wanted=$(fact network.declaredPort)
  [ -n "$wanted" ] || return 0
  found=$(find_link "$wanted")
  if [ -z "$found" ]; then
    unreachable "it has no interface $wanted: set hatrack.staticAddress.interface to the MAC address of a port ($(seen_value link | awk '$2 == "cable" { print $1 " has " $3 }' | paste -s -d , | sed 's/,/, /g'))"
  elif [[ $(of_link "$found") = *' 0' ]]; then
    unreachable "$found, the port of the static address of $name, has no signal: plug it in, or correct hatrack.staticAddress.interface"
  fi
}
