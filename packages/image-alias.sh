#!/usr/bin/env bash
# Gives an image the tag 0.1.0 beside its own. It reads an archive in the format of `docker save`, and prints it compressed.
#
# The releases before 0.2.0 all had that tag, so users' manifests name it, and it is the one tag that all nodes have during an upgrade.
set -euo pipefail
folder=$(mktemp --directory)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

# Without --ignore-zeros, tar could stop reading before the writer has ended.
tar --extract --ignore-zeros --no-same-owner --file -
manifest=$(jq '.[0].RepoTags |= . + [.[0] | sub(":[^:]*$"; ":0.1.0")]' manifest.json)
printf '%s\n' "$manifest" >manifest.json

tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --file - -- * | gzip --no-name
