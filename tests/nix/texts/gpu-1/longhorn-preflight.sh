#!/nix/store/bash/bin/bash
set -o errexit
set -o nounset
set -o pipefail

export PATH="/nix/store/systemd/bin:/nix/store/util-linux/bin:$PATH"

fail() {
  echo "Longhorn cannot store volumes on this machine: $1" >&2
  exit 1
}
mountpoint --quiet /var/lib/longhorn ||
  fail 'no disk is mounted at /var/lib/longhorn, and volumes would fill the system'\''s disk'
[ -d /sys/module/iscsi_tcp ] || fail "the kernel module iscsi_tcp is not loaded"
systemctl is-active --quiet iscsid.service || fail "iscsid.service is not running"
