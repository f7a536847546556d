#!/usr/bin/env bash
# Gives an image the tags of the earlier versions beside its own, because users' manifests name them. It reads an archive in the format of
# `docker save`, and prints it compressed.
set -euo pipefail
# The oldest is last. All nodes have that one during an upgrade.
readonly earlier='["0.1.0"]'

folder=$(mktemp --directory)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

# Without --ignore-zeros, tar could stop reading before the writer has ended.
tar --extract --ignore-zeros --no-same-owner --file -
manifest=$(jq --argjson earlier "$earlier" '.[0].RepoTags |= . + [(.[0] | sub("[^:]*$"; "")) + $earlier[]]' manifest.json)
printf '%s\n' "$manifest" >manifest.json

tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --file - -- * | gzip --no-name
