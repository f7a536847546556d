#!/bin/bash
# Starts OpenIPMI's simulator of a BMC on loopback. The files `power` and `boot` are the state of its machine, which
# ignores all requests while `stuck` exists.
set -e
echo 0 >power
echo default >boot
install /dev/stdin chassis <<'CHASSIS'
#!/bin/sh
if [ "$1" = get ]; then echo "$2:$(cat "$2")"; elif [ ! -e stuck ]; then echo "$3" >"$2"; fi
CHASSIS
cat >lan.conf <<LAN
name "bmc"
set_working_mc 0x20
startlan 1
addr 127.0.0.1 623
priv_limit admin
allowed_auths_admin md5
guid a123456789abcdefa123456789abcdef
endlan
chassis_control "$PWD/chassis"
user 2 true "admin" "s3cret!" admin 10 md5
LAN
printf '%s\n' 'mc_setbmc 0x20' 'mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02' 'mc_enable 0x20' >commands
exec ipmi_sim --config-file lan.conf --command-file commands --state-dir . --nostdio
