# The host's key, the passphrase of its disks and its enrollment token.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# Sets $host_key, the file with the host's key, and $key_reader, the command that prints the key.
find_host_key() {
  if [ -z "$host_key" ]; then
    [ -n "$host_folder" ] || fail "the age key of $name was not found, because $flake is not a local folder" "name the file of the key with --host-key"
    host_key=$host_folder/host.age
  fi
  if [ -f "$host_key" ] && ! grep -q '"sops"\|^sops:' "$host_key"; then
    key_reader=(cat "$host_key")
  else
    key_reader=(sops decrypt "$host_key")
  fi
}

# The machine needs the host's key at its first boot, to decrypt its secrets.
collect_files() {
  extra=() files=$work/files
  [ "$dry_run" = no ] || files=EXTRA-FILES
  local place
  place=$(fact hostKey)
  if [ -n "$place" ]; then
    find_host_key
    [ -f "$host_key" ] ||
      fail "$host_key does not exist, but $name needs it to decrypt its secrets" "create it with \`nix run .#init\`, or name another file with --host-key"
    run install -D -m 600 /dev/null "$files$place"
    run_into "$files$place" "${key_reader[@]}"
    [ "$dry_run" = yes ] || grep -q '^AGE-SECRET-KEY-' "$files$place" ||
      fail "$host_key is not an age key" "use the key that \`nix run .#init\` created"
  fi
  if [ "$(fact encrypted)" = true ]; then
    [ -n "$disk_key" ] || fail "the disks of $name are encrypted, but there is no passphrase" "name a file with the passphrase: --disk-key FILE"
    [ -s "$disk_key" ] || fail "$disk_key is empty" "write the passphrase of the disks of $name into it"
    extra+=(--disk-encryption-keys /tmp/disk.key "$disk_key")
  fi
}

no_token() {
  fail "cannot create an enrollment token for $name" \
    "run \`hatrack token create $name --class $(fact class)\` on a computer with access to the cluster, and name its output with --token; $outcome"
}

# Checks that a token can be created. It is created after the confirmation, because it revokes earlier tokens of the machine.
judge_token() {
  if [ -z "$(fact tokenFile)" ]; then
    return
  elif [ -n "$token" ]; then
    [ -s "$token" ] || fail "$token is empty" "name a file with the output of \`hatrack token create\`"
  elif [ "$dry_run" = yes ]; then
    run hatrack token list
  elif ! hatrack token list >/dev/null 2>"$work/answer"; then
    cat "$work/answer" >&2
    no_token
  fi
}

# Copies the token next to the host's key. `--replace` revokes the tokens of earlier attempts.
collect_token() {
  local place
  place=$(fact tokenFile)
  [ -n "$place" ] || return 0
  run install -D -m 600 /dev/null "$files$place"
  if [ -n "$token" ]; then
    run_into "$files$place" cat "$token"
  else
    run_into "$files$place" hatrack token create "$name" --class "$(fact class)" --replace || no_token
  fi
}
