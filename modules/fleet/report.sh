#!/usr/bin/env bash
# Runs in the installer that `nix run .#netboot` starts. It describes the machine to the server that the kernel's command line names, and
# lets in the ssh keys that the server answers with. It changes no disk.
#
#   hatrack-report LOOK.SH
set -euo pipefail
shopt -s extglob nullglob

[[ $(</proc/cmdline) =~ hatrack\.netboot=([^[:space:]]+)\ hatrack\.mac=([0-9a-f:]+) ]] || exit 0
server=${BASH_REMATCH[1]} mac=${BASH_REMATCH[2]}
look=$1
cd "$(mktemp -d)"
nixos-facter >facter || : >facter

report() {
  hatrack discover -o json >discovery &&
    sh "$look" /dev/disk/by-id/!(*-part+([0-9])) >seen &&
    jq --arg mac "$mac" --rawfile facter facter --rawfile look seen --rawfile key /etc/ssh/ssh_host_ed25519_key.pub \
      '{discovery: ., mac: $mac, facter: $facter, look: $look, hostKey: $key}' discovery >report &&
    curl --silent --show-error --fail --max-time 30 --data-binary @report "$server/report" >keys
}

while :; do
  if report && [ -s keys ] && ! cmp --silent keys /root/.ssh/authorized_keys; then
    install -D -m 600 keys /root/.ssh/authorized_keys
  fi
  sleep 10
done
