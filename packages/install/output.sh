# Messages, and commands that a dry run only prints.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

say() { printf '%s\n' "$*" >&2; }

# fail PROBLEM HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 2
}

# refuse TITLE REASON...
refuse() {
  say "error: $1:"
  shift
  printf '  %s\n' "$@" >&2
  say "hint: $outcome"
  exit 1
}

# refuse_problems TITLE: refuses if the checks have added to $problems. They collect all, so that people can correct them at once.
refuse_problems() { [ ${#problems[@]} -eq 0 ] || refuse "$1" "${problems[@]}"; }

step() { say "[$1/6] $2"; }

# Runs a command. A dry run prints it instead.
run() {
  if [ "$dry_run" = yes ]; then
    printf '%q ' "$@"
    printf '\n'
  else
    "$@"
  fi
}

# run_into FILE COMMAND...
run_into() {
  local file=$1
  shift
  if [ "$dry_run" = yes ]; then
    printf '%q ' "$@"
    printf '>%q\n' "$file"
  else
    "$@" >"$file"
  fi
}
