#!/bin/bash
# What root does in bob's computer: `computer FUNCTION [ARGUMENT...]`.
set -euo pipefail
readonly repository=http://localhost:5000/v2/busybox

as_bob() {
  cd ~bob
  HOME=$PWD XDG_RUNTIME_DIR=/run/user/1000 setpriv --reuid bob --regid bob --init-groups "$@"
}

digest() { echo "sha256:$(sha256sum <"$1" | cut -c -64)"; }

# blob FILE TYPE: pushes it, and prints its descriptor.
blob() {
  local upload
  upload=$(curl -sSf --retry 60 --retry-delay 1 --retry-connrefused -X POST -w '%header{location}' $repository/blobs/uploads/)
  curl -sSf -T "$1" "$upload&digest=$(digest "$1")"
  echo "{\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"$(digest "$1")\", \"size\": $(stat -c %s "$1")}"
}

# The image asks for root and a volume, and has a folder that all may write to, and one of the last subordinate id.
push_image() {
  cd "$(mktemp -d)"
  mkdir bin && mkdir -m 777 data && cp /bin/busybox bin && chroot . /bin/busybox --install -s /bin
  mkdir -p data/last/id && chown -R 65536 data/last && tar -cf layer bin data
  echo "{\"architecture\": \"amd64\", \"os\": \"linux\", \"config\": {\"User\": \"0\", \"Volumes\": {\"/data\": {}}, \"Cmd\": [\"unasked\"]},
    \"rootfs\": {\"type\": \"layers\", \"diff_ids\": [\"$(digest layer)\"]}}" >config
  echo "{\"schemaVersion\": 2, \"config\": $(blob config config.v1+json), \"layers\": [$(blob layer layer.v1.tar)]}" >manifest
  curl -sSf -T manifest -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' $repository/manifests/1
  echo "localhost:5000/busybox@$(digest manifest)" >/image
  sed -i 's/^{/{"annotations": {"run.oci.keep_original_groups": "1"}, /' manifest
  curl -sSf -T manifest -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' $repository/manifests/2
  echo "localhost:5000/busybox@$(digest manifest)" >/annotated-image
}

install() {
  echo '{version: 0.1, storage: {inmemory: {}}, http: {addr: "127.0.0.1:5000"}}' >/etc/registry.yaml
  systemd-run --quiet --property StandardOutput=null docker-registry serve /etc/registry.yaml
  printf '[[registry]]\nlocation = "localhost:5000"\ninsecure = true\n' >/etc/containers/registries.conf.d/local.conf
  mkdir -p /etc/skel/.config/{hatrack,systemd/user}
  hatrack-lend unit >/etc/skel/.config/systemd/user/hatrack-lend.service
  useradd --uid 1000 --create-home bob
  push_image
}

has_logged_in() {
  local process
  process=$(systemctl show --value --property MainPID "$1")
  until [ "$(<"/proc/$process/comm")" = sleep ]; do
    [ $SECONDS -lt 180 ]
    sleep 0.5
  done
}

# A graphical session, without a desktop.
log_in() {
  systemd-run --quiet --unit desktop --uid bob --property PAMName=login \
    --setenv XDG_SESSION_TYPE=wayland --setenv XDG_SESSION_CLASS=user sleep infinity
  has_logged_in desktop
  busctl call org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager ListSessions | cut -d '"' -f 8 >/run/session
}

# A login on the screen, whose terminal was last read an hour ago.
log_in_at_console() {
  systemd-run --quiet --unit console --uid bob --property PAMName=login --property TTYPath=/dev/tty1 \
    --property StandardInput=tty sleep infinity
  has_logged_in console
  touch -a -d '1 hour ago' /dev/tty1
}

# idle true|false: the call of a desktop after some minutes without input, and at the next key press.
idle() {
  busctl call org.freedesktop.login1 "$(</run/session)" org.freedesktop.login1.Session SetIdleHint b "$1"
}

# until_dead COMMAND...: runs it, waits for the end of the job's command, and prints the microseconds in all.
until_dead() {
  local job began
  job=$(pgrep --exact --full 'sleep 4242')
  exec 3<> <(:)
  began=${EPOCHREALTIME/./}
  "$@" >/dev/null &
  while [ -e "/proc/$job/exe" ]; do
    [ $SECONDS -lt 180 ]
    read -r -t 0.01 -u 3 || continue
  done
  echo $((${EPOCHREALTIME/./} - began))
  wait $!
}

# signal NAME: for the lender's service alone.
signal() { pkill "-$1" --exact --full '/usr/local/bin/hatrack-lend serve'; }

"$@"
