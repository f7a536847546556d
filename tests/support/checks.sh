# shellcheck shell=bash
# What the tests in shell share. They print the lines `ok`, `FAIL` and `skip`, which tests/runner counts. A test that uses `expect` sets
# $work to a folder of its own, and ends with `finish`.
# shellcheck disable=SC2154 # the test sets $work

# What tests/setup has downloaded.
PATH=$PATH:${HATRACK_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/hatrack}/bin

failed=0

# skip REASON: reports the skip to the summary of the run, as `hatrack_fixtures::skip` does. With NO_SKIP set, it ends the script as a failure.
skip() {
  local line="tests/${0##*tests/}: ${1//$'\n'/; }"
  if [ -n "${NO_SKIP-}" ]; then
    echo "FAIL $line, and NO_SKIP is set" >&2
    exit 1
  fi
  echo "skip $line" >&2
  [ -z "${HATRACK_SKIPS-}" ] || echo "$line" >>"$HATRACK_SKIPS"
}

# skip_all REASON: the same for the rest of the script.
skip_all() {
  skip "$1"
  exit 0
}

# needs PROGRAM...: skips the script if one is missing.
needs() {
  local program
  for program; do PATH=$PATH:/usr/sbin:/sbin command -v "$program" >/dev/null || skip_all "$program is missing"; done
}

# fail MESSAGE: ends the script.
fail() {
  echo "tests/${0##*tests/}: $1" >&2
  exit 1
}

# failure TITLE: records a failed check, and shows the standard input below it. Use it with a redirection: a pipe would lose the record.
failure() {
  echo "FAIL $1"
  sed 's/^/     | /'
  failed=1
}

# expect TITLE COMMAND...: a failure shows the output of the command.
expect() {
  local title=$1
  shift
  if "$@" >"$work/output" 2>&1; then echo "ok   $title"; else failure "$title" <"$work/output"; fi
}

not() { ! "$@"; }

# Whether the last program, whose output is in $work/said, said this.
says() { grep --quiet --fixed-strings -- "$1" "$work/said" || { cat "$work/said" && return 1; }; }

# expect_exit TITLE STATUS TEXT ACTUAL_STATUS: the last program has ended with STATUS and said TEXT, or nothing if TEXT is empty.
expect_exit() {
  if [ "$4" = "$2" ] && if [ -n "$3" ]; then says "$3" >/dev/null; else [ ! -s "$work/said" ]; fi; then
    echo "ok   $1"
  else
    failure "$1: exit $4, expected $2 with \`$3\` in" <"$work/said"
  fi
}

finish() { exit "$failed"; }
