# shellcheck shell=bash
# usb-cycle:SLOT, as `hatrack phones` shows it: 0000:00:14.0/1.2. The port is found even if its device has gone.
# Kernel documentation: ABI/testing/sysfs-bus-usb, `disable` (Linux 6.0).
slot=$1
[[ $slot =~ ^([^/]+)/(([1-9][0-9.]*)\.)?([0-9]+)$ ]] || skip "$slot is no slot: see hatrack phones"
controller=${BASH_REMATCH[1]} hubs=${BASH_REMATCH[3]} number=${BASH_REMATCH[4]}

# The one name of a root hub's controller, as in crates/discover/src/usb/place.rs. With a second name, a port would get past the keeper's rules.
controller_of() {
  local above lasting='.*/([[:xdigit:]]{4,}(:[[:xdigit:]]{2}:[[:xdigit:]]{2}\.[[:xdigit:]]|\.[^/]*))/'
  above=$(dirname "$(readlink --canonicalize "$1")")
  if [[ ${above##*/} = xhci-hcd.* && $above =~ $lasting ]]; then echo "${BASH_REMATCH[1]}"; else echo "${above##*/}"; fi
}

# bus_of PORT: 3 for usb3-port1 and for 3-1-port2.
bus_of() {
  local name
  name=$(basename "$(readlink --canonicalize "$1")")
  name=${name#usb}
  echo "${name%%-*}"
}

# A slot counts the ports of USB 2, whose bus has the lower number. The SuperSpeed half of a socket may have other numbers, which are no slot.
port=
while read -r root; do
  [ "$(controller_of "$root")" = "$controller" ] || continue
  for found in "/sys/bus/usb/devices/${root##*/usb}-${hubs:-0}":*/*-port"$number"; do
    [ -d "$found" ] || continue
    [ ! -e "$found/peer" ] || [ "$(bus_of "$found/peer")" -gt "$(bus_of "$found")" ] || continue
    port=${port:-$found}
  done
done < <(printf '%s\n' /sys/bus/usb/devices/usb* | sort --version-sort)
[ -n "$port" ] || skip "there is no port $slot: see hatrack phones"

# A socket of USB 3 is two ports, and has power while either is on.
ports=("$port")
[ ! -e "$port/peer" ] || ports+=("$port/peer")
for port in "${ports[@]}"; do
  [ -e "$port/disable" ] || skip "this kernel cannot switch ports: that needs Linux 6.0"
  [ ! -e "$port/device" ] || [ "$(<"$port/device/bDeviceClass")" != 09 ] || skip "$slot holds a hub: name the port of one device"
done

set_disabled() {
  local status=0
  for port in "${ports[@]}"; do echo "$1" >"$port/disable" || status=1; done
  return $status
}
has_device() { [ -e "${ports[0]}/device" ] || [ -e "${ports[-1]}/device" ]; }
undo() { set_disabled 0; }

set_disabled 1
sleep 2
set_disabled 0
within 30 has_device || fail "no device has appeared at $slot within 30 s: look at the device and its cable"
