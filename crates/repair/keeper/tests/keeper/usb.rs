//! `usb-cycle` where `dummy_hcd` cannot go: behind a hub of USB 3, on files in the place of sysfs.

use std::process::Command;

use hatrack_fixtures::is_root;

/// A hub at port 1, with a phone at its port 2, at SuperSpeed. The buses are 9 and 10, on which the hub is at port 5.
/// Bus 11 is that of a board, with a phone at port 1.
const SYSFS: &str = "mount -t tmpfs none /sys
    mkdir -p /sys/bus/usb/devices /sys/devices/0000:00:14.0 && cd /sys/devices/0000:00:14.0
    for bus in 9 10; do
        at=$((bus == 9 ? 1 : 5)); root=$PWD/usb$bus hub=$PWD/usb$bus/$bus-$at
        for port in $root/$bus-0:1.0/usb$bus-port$at $hub/$bus-$at:1.0/$bus-$at-port{2,3}; do mkdir -p $port; : >$port/disable; done
        ln -s $root $root/$bus-0:1.0 $hub $hub/$bus-$at:1.0 /sys/bus/usb/devices
        echo 09 >$hub/bDeviceClass; ln -s $hub $root/$bus-0:1.0/usb$bus-port$at/device
    done
    port=$hub/10-5:1.0/10-5-port2 slow=$PWD/usb9/9-1/9-1:1.0/9-1-port2
    ln -s $port $slow/peer; ln -s $slow $port/peer; mkdir $port/device; echo 00 >$port/device/bDeviceClass
    root=/sys/devices/fe200000.usb/xhci-hcd.0.auto/usb11; port=$root/11-0:1.0/usb11-port1
    mkdir -p $port/device; : >$port/disable; echo 00 >$port/device/bDeviceClass; ln -s $root $root/11-0:1.0 /sys/bus/usb/devices";

#[test]
fn both_halves_of_a_socket_are_switched_and_no_hub() {
    if !is_root("a mount namespace") {
        return;
    }
    for (slot, expected) in [
        ("0000:00:14.0/1.2", "status 0\n10-5-port2\n9-1-port2\n"),
        ("0000:00:14.0/5.2", "there is no port 0000:00:14.0/5.2: see hatrack phones\nstatus 75\n"),
        ("0000:00:14.0/1", "holds a hub: name the port of one device\nstatus 75\n"),
        ("0000:00:14.1/1.2", "there is no port 0000:00:14.1/1.2: see hatrack phones\nstatus 75\n"),
        ("0000:00:14.0/0.1", "is no slot: see hatrack phones\nstatus 75\n"),
        ("fe200000.usb/1", "status 0\nusb11-port1\n"),
        ("xhci-hcd.0.auto/1", "there is no port xhci-hcd.0.auto/1: see hatrack phones\nstatus 75\n"),
        ("phone", "is no slot: see hatrack phones\nstatus 75\n"),
        ("../1", "takes only: *\nstatus 75\n"),
    ] {
        let script = format!(
            "{SYSFS}; set +e; systemd-notify() {{ :; }}; export -f systemd-notify
             MACHINE_LOCK=/sys/lock ARGUMENTS='*' \"$0/operation.sh\" \"$0/operations/usb-cycle.sh\" {slot} 2>&1; echo status $?
             grep -rlx 0 --include disable /sys/devices | grep -o '[^/]*-port[0-9]' | sort"
        );
        let scripts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../modules/repair");
        let output = Command::new("unshare").args(["--mount", "bash", "-ec", &script, scripts]).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).ends_with(expected), "{slot}: {output:?}");
    }
}
