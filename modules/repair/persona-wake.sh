#!/usr/bin/env bash
# Starts a persona if the machine needs one, after collecting what it may read. The persona itself has no access to the sources, so
# everything passes the filter.
#
#   hatrack-wake NAME
#   WAKE_FOR             regular expression of the kinds of findings that wake it
#   READS                `journal` and `kubernetes`, separated by spaces
#   RUNS_PER_DAY
#   RUNTIME_DIRECTORY    gets the files for the persona
#   STATE_DIRECTORY      has the times of its runs
set -euo pipefail
readonly runs=$STATE_DIRECTORY/runs day=86400

findings=$(hatrack-keeper check machine 2>&1) || [ $? = 1 ] || findings="unknown: $findings"
grep --quiet --extended-regexp "^($WAKE_FOR):" <<<"$findings" || exit 0

# A clock that was set back must not keep the persona asleep for years.
recent=()
touch "$runs"
while read -r time; do
  if ((time > EPOCHSECONDS - day && time < EPOCHSECONDS + day)); then recent+=("$time"); fi
done <"$runs"
if [ ${#recent[@]} -ge "$RUNS_PER_DAY" ]; then
  echo "$1 stays asleep: it has run ${#recent[@]} times within a day (hatrack.personas.$1.runsPerDay)" >&2
  exit 0
fi
printf '%s\n' "${recent[@]}" "$EPOCHSECONDS" >"$runs.new"
mv "$runs.new" "$runs"

collect() {
  case $1 in
  findings) printf '%s\n' "$findings" ;;
  journal) journalctl --no-pager --output=short-iso --lines=5000 ;;
  kubernetes) timeout 180 kubectl --request-timeout=60s get nodes,pods,events --all-namespaces --output=wide ;;
  esac || echo "this is incomplete: its source has failed"
}

rm --force "$RUNTIME_DIRECTORY"/*.txt
for source in findings ${READS-}; do
  # The last cut comes after the filter, because it can part a secret from its name.
  collect "$source" 2>&1 | tail --bytes=16M | hatrack-keeper redact | tail --bytes=8M >"$RUNTIME_DIRECTORY/$source.txt"
done
# Its own unit shows a failure.
systemctl start "hatrack-persona-$1.service" || true
