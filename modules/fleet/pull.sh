#!/usr/bin/env bash
# Updates the cluster to the newest commit of a branch, if an allowed key has signed it. It works in the current folder.
#
#   hatrack-pull URL BRANCH ALLOWED-SIGNERS [ARGUMENT OF UPDATE]...
#
# The files `accepted`, `pending` and `failed` name the newest verified commit, the one under way, and the one that is not tried again.
set -euo pipefail
url=$1 branch=$2 signers=$3
shift 3
arguments=("$@")

# fail PROBLEM HINT
fail() {
  printf 'error: %s\nhint: %s\n' "$1" "$2" >&2
  exit 1
}

remember() { echo "$commit" >next && sync next && mv next "$1" && sync .; }

fetch() {
  git init --quiet --bare repository
  git -C repository fetch --quiet -- "$url" "+refs/heads/$branch:refs/heads/fetched" ||
    fail "cannot fetch the branch $branch" "see the message of git above"
  commit=$(git -C repository rev-parse refs/heads/fetched)
  # git would also accept the keys of GnuPG's key ring.
  git -C repository -c gpg.ssh.allowedSignersFile="$signers" -c gpg.program=false -c gpg.x509.program=false verify-commit "$commit" ||
    fail "no key of hatrack.updates.signers has signed $commit" "push a commit made with \`git -c gpg.format=ssh commit --gpg-sign=KEY\`"
  # Whoever controls the server could offer an old commit, whose signature is still good.
  [ ! -e accepted ] || git -C repository merge-base --is-ancestor "$(<accepted)" "$commit" ||
    fail "$commit does not follow $(<accepted), which was accepted before" "if you have rewritten the branch, delete $PWD/accepted"
  remember accepted
}

update() { hatrack-fleet update --flake "git+file://$PWD/repository?ref=fetched&rev=$commit" "$@"; }

# After a reboot the cluster needs some minutes, and until then `update` refuses with status 2.
patiently() {
  local status end=$((SECONDS + 600))
  while :; do
    "$@" && return || status=$?
    if [ "$status" != 2 ] || [ $SECONDS -ge $end ]; then return "$status"; fi
    sleep 10
  done
}

is_on_trial() {
  local new state=${HATRACK_TRIAL:-/var/lib/hatrack-trial/trial}
  [ -e "$state" ] && read -r _ _ _ new _ <"$state" && [ "${HATRACK_SYSTEM:-/run/current-system}" -ef "$new" ]
}

give_up() { fail "the update to $commit has failed, and is not tried again" "push another commit, or delete $PWD/failed"; }

status=0
if [ ! -e pending ]; then
  fetch
  if [ -e failed ] && [ "$(<failed)" = "$commit" ]; then give_up; fi
  remember pending
  update --yes "${arguments[@]}" || status=$?
elif commit=$(<pending) && is_on_trial; then
  patiently update --yes "${arguments[@]}" || status=$?
else
  # This machine is back on its old system. Another attempt could reboot it for ever.
  patiently update --uncordon || true
  status=1
fi

# The machine restarts, or will when its trial ends. The next boot continues.
if [ "$status" -gt 2 ] || is_on_trial; then exit "$status"; fi
if [ "$status" = 1 ]; then
  mv pending failed
  give_up
fi
rm pending
exit "$status"
