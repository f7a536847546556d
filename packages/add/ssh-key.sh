# The user's ssh key, which the new system must accept.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of add.sh share their variables

is_public_key() { [[ $1 =~ ^(ssh-|ecdsa-|sk-)[-a-z0-9@.]+\ [A-Za-z0-9+/=]+([[:space:]]|$) ]] && ssh-keygen -l -f - <<<"$1" >/dev/null 2>&1; }

# Prints the public halves of the keys that ssh may use.
public_keys() {
  local file
  while read -r file; do
    file=${file/#\~/$HOME}
    if [ -f "${file%.pub}.pub" ]; then
      head --lines 1 "${file%.pub}.pub"
    elif [ -f "$file" ]; then
      ssh-keygen -y -P '' -f "$file" 2>/dev/null || :
    fi
  done < <(printf '%s\n' "$identity" && ssh_setting identityfile)
  timeout 10 ssh-add -L 2>/dev/null || :
}

# Prints the key that the machine has accepted, or fails.
accepted_key() {
  local fingerprint key
  fingerprint=$(grep 'Server accepts key' "$work/login" | grep --only-matching 'SHA256:[A-Za-z0-9+/]*' | tail -n 1) || return
  while read -r key; do
    if is_public_key "$key" && [[ $key != *-cert-v01@* && $(ssh-keygen -l -f - <<<"$key") = *" $fingerprint "* ]]; then
      echo "$key"
      return
    fi
  done < <(public_keys)
  return 1
}

# Prints the key for hosts/cluster.nix, without the characters of its comment that Nix would interpret.
own_ssh_key() {
  local key
  if [ -n "$ssh_key" ]; then
    key=$(head --lines 1 -- "$ssh_key")
  else
    key=$(accepted_key) || fail "cannot tell with which key you have logged in to $target" "name your public key with --ssh-key; $outcome"
  fi
  tr --delete '"$\\\r' <<<"$key"
}

# The founder is asked over ssh whether it is Ready, and `update` reaches every host that way.
warn_of_lockout() {
  local key
  while read -r _ key _; do
    if [ -n "$key" ] && own 'sshKeys[]' | grep --quiet --fixed-strings -- "$key"; then return; fi
  done < <(public_keys)
  say "warning: hatrack.base.sshKeys has none of your ssh keys, so you cannot log in to $name once it is installed: add yours in hosts/cluster.nix"
}
