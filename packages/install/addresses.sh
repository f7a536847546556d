# Arithmetic of IP addresses.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# bits ADDRESS: prints an address of either family as a string of 0 and 1.
bits() {
  local address=${1%%%*} numbers=() group width=8 number place result=''
  # Addresses come from the machine, and arithmetic would run the commands in any other text.
  [[ $address =~ ^[0-9a-fA-F:.]+$ ]] || return 0
  if [[ $address = *.* ]]; then
    IFS=. read -r -a numbers <<<"${address##*:}"
  else
    local colons=${address//[!:]/} zeros=:
    for ((place = ${#colons}; place < 8; place++)); do zeros+=0:; done
    address=${address/::/$zeros}
    address=${address/#:/0:}
    address=${address/%:/:0}
    width=16
    for group in ${address//:/ }; do numbers+=($((16#$group))); done
  fi
  for number in "${numbers[@]}"; do
    for ((place = width - 1; place >= 0; place--)); do result+=$((number >> place & 1)); done
  done
  echo "$result"
}

same_address() { [ "$(bits "$1")" = "$(bits "$2")" ]; }

is_ipv6() { [[ $1 != *.* ]]; }

same_family() { if is_ipv6 "$1"; then is_ipv6 "$2"; else ! is_ipv6 "$2"; fi; }

# in_network ADDRESS ADDRESS-IN-THE-NETWORK PREFIX-LENGTH
in_network() {
  local first second
  first=$(bits "$1") second=$(bits "$2")
  [[ $3 =~ ^[0-9]+$ ]] && same_family "$1" "$2" && [ "${first:0:$3}" = "${second:0:$3}" ]
}

is_loopback() { in_network "$1" 127.0.0.0 8 || same_address "$1" ::1; }

is_link_local() { in_network "$1" fe80:: 10; }

# follows_from_mac IPV6-ADDRESS MAC: whether its second half is the EUI-64 of the port, which NixOS uses too.
follows_from_mac() {
  local bytes own derived
  IFS=: read -r -a bytes <<<"$2"
  [[ $2 =~ ^[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}$ ]] || return 1
  own=$(bits "$1")
  derived=$(bits "::$(printf %x $((16#${bytes[0]} ^ 2)))${bytes[1]}:${bytes[2]}ff:fe${bytes[3]}:${bytes[4]}${bytes[5]}")
  [ "${own:64}" = "${derived:64}" ]
}

# in_url ADDRESS
in_url() { case $1 in *:*) echo "[$1]" ;; *) echo "$1" ;; esac }
