#!/bin/sh
# Prints `NAME VERSION` for each Helm chart that a system applies. The version is `unknown` if it cannot be read. The updater sends this
# script to the machines, and hatrack-trial has it as `hatrack-charts`.
#
#   sh charts.sh SYSTEM
set -eu
[ -d "$1/etc" ] || { echo "$1 is not a NixOS system" >&2 && exit 1; }
[ ! -e "$1/hatrack-charts" ] || exec cat "$1/hatrack-charts"

# Older systems have no list. They have a manifest for each of these charts.
for name in argocd cilium longhorn nvidia-device-plugin; do
  manifest=$(cat "$1"/etc/tmpfiles.d/*.conf | sed -n "s|^'L+' '[^']*/server/manifests/$name.yaml' .* '*\([^ ']*\)'*\$|\1|p")
  [ -n "$manifest" ] || continue
  version=$(sed -n "s/^ *version: ['\"]*\([^ '\"]*\).*/\1/p" "$manifest") || version=
  echo "$name ${version:-unknown}"
done
