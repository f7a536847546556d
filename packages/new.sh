#!/usr/bin/env bash
# Creates the repository of a cluster from the template, with an input that names the place where the user has hatrack.
set -euo pipefail

usage() {
  cat <<'USAGE'
Creates the repository of a new cluster: copies the template, sets and locks its input `hatrack`, and adds the files to git.

Usage: nix run .#new -- FOLDER [--from SOURCE]

  FOLDER           the new repository; it must be empty or missing
  --from SOURCE    where the repository takes hatrack from [default: the clone that contains the current folder]:
                   the path of a clone, a git URL (https://, ssh://, git://, file://, each also after git+, and with
                   ?ref=BRANCH), or github:, gitlab: or sourcehut:OWNER/NAME

Without a clone, name the URL twice, because a flake does not know its own:

  nix run git+https://example.org/hatrack.git#new -- ~/cluster --from git+https://example.org/hatrack.git
USAGE
}

say() { printf '%s\n' "$*" >&2; }

# fail PROBLEM HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 2
}

parse_arguments() {
  folder='' from=''
  while [ $# -gt 0 ]; do
    case $1 in
    --help | -h)
      usage
      exit 0
      ;;
    --from)
      [ -n "${2-}" ] || fail "--from needs a value" "give the path of a clone of hatrack, or its git URL"
      from=$2
      shift
      ;;
    --from=?*) from=${1#*=} ;;
    -*) fail "there is no option $1" "see \`nix run .#new -- --help\`" ;;
    *)
      [ -z "$folder" ] || fail "there are two folders, $folder and $1" "name one folder, and the source with --from"
      folder=$1
      ;;
    esac
    shift
  done
  [ -n "$folder" ] || fail "the folder of the new repository is missing" "run \`nix run .#new -- ~/cluster\`"
}

# Nix reads a path as part of a URL, and its versions disagree about all other characters.
is_plain() { [[ $1 =~ ^[A-Za-z0-9/._+@-]+$ ]]; }
readonly plain="letters of ASCII, digits and / . _ + @ -"

check_folder() {
  folder=$(realpath --canonicalize-missing -- "$folder")
  is_plain "$folder" || fail "Nix cannot use the path \`$folder\`" "choose a folder whose path has only $plain"
  local existing=$folder files
  while [ ! -e "$existing" ]; do existing=$(dirname "$existing"); done
  [ -d "$existing" ] || fail "$existing is not a folder" "choose another path"
  [ -w "$existing" ] || fail "you may not write to $existing" "choose a folder of your own, such as ~/cluster"
  [ "$existing" = "$folder" ] || return 0
  files=$(ls --almost-all "$folder") || fail "cannot read $folder" "choose a folder of your own, such as ~/cluster"
  [ -z "$files" ] || fail "$folder is not empty" "choose a new folder"
}

# use_clone PATH [QUERY]: sets $input to a git repository on this computer.
use_clone() {
  local path=$1 query=${2-} clone bare changes
  local remedy="run this in a clone of hatrack (\`git clone\`, not an unpacked archive), or name a clone or a git URL with --from"
  [ -d "$path" ] || fail "there is no folder $path" "$remedy"
  bare=$(git -C "$path" rev-parse --is-bare-repository) || fail "git finds no repository in $path" "$remedy"
  if [ "$bare" = true ]; then
    clone=$(git -C "$path" rev-parse --absolute-git-dir)
  else
    clone=$(git -C "$path" rev-parse --show-toplevel) || fail "$path is not in a work tree of git" "$remedy"
  fi
  # Before Nix copies the repository into its store, which everybody can read.
  [ -n "$query" ] || git -C "$clone" cat-file -e HEAD:template/flake.nix 2>/dev/null || fail "$clone is not a clone of hatrack" "$remedy"
  is_plain "$clone" || fail "Nix cannot use the path \`$clone\`" "move the clone to a path that has only $plain"
  [[ $folder/ != "$clone"/* ]] || fail "$folder is inside the clone of hatrack" "choose a folder outside of it, such as ~/cluster"
  [ "$(git -C "$clone" rev-parse --is-shallow-repository)" = false ] ||
    fail "$clone is a shallow clone, which Nix cannot lock" "run \`git -C $clone fetch --unshallow\`"
  # With a branch or a commit in the URL, Nix does not look at the work tree.
  if [ "$bare" = false ] && ! [[ $query =~ [?\&](ref|rev)= ]]; then
    changes=$(git -C "$clone" status --porcelain --untracked-files=no)
    [ -z "$changes" ] ||
      fail "$clone has uncommitted changes, which the new repository would not get:"$'\n'"$changes" "commit them, or run \`git -C $clone stash\`"
  fi
  input=git+file://$clone$query
}

# Sets $input to the flake reference of $from.
choose_input() {
  local url=${from#git+}
  case $url in
  '') use_clone "$PWD" ;;
  *://* | github:* | gitlab:* | sourcehut:*) use_url "$url" ;;
  *)
    if [ ! -e "$from" ] && [[ $from =~ ^([^/:]+@[^/:]+|[^/:]+\.[^/:]+):/?(.+)$ ]]; then
      fail "Nix does not understand the short form of git's ssh URLs" \
        "use --from ssh://${BASH_REMATCH[1]}/${BASH_REMATCH[2]}; on a server that is no forge, the path must begin at /"
    fi
    use_clone "$from"
    ;;
  esac
}

use_url() {
  local url=$1 path
  ! [[ $url =~ ^[a-z]+://[^/@]*:[^/@]*@ ]] ||
    fail "the URL has a password, which would be written to flake.nix" "leave it out, and give it to a credential helper of git, or use ssh://"
  [[ $url =~ ^[][A-Za-z0-9/._+@:?=\&%~-]+$ ]] ||
    fail "\`$from\` cannot be the URL of an input" "leave out spaces, quotes, and everything from a # on"
  case $url in
  file:///*)
    path=${url#file://}
    path=${path%%\?*}
    use_clone "$path" "${url#"file://$path"}"
    ;;
  https://?* | http://?* | ssh://?*) input=git+$url ;;
  git://?* | github:?* | gitlab:?* | sourcehut:?*) input=$url ;;
  *) fail "\`$from\` is not a git URL" "it must begin with https://, ssh://, git:// or file:///" ;;
  esac
}

# Makes the whole repository in $work/new. The template comes from the input, so that the two fit together.
prepare() {
  local source
  source=$(nix flake prefetch --refresh --json "$input" | jq --raw-output .storePath) ||
    fail "cannot fetch $input" "correct the error above; \`git ls-remote URL\` shows whether you can read a repository. Nothing was written"
  grep --quiet --no-messages '^  inputs\.hatrack\.url = ".*";$' "$source/template/flake.nix" ||
    fail "$input is not hatrack: it has no template with the input \`hatrack\`" "name a clone of hatrack or its git URL with --from"
  cp --recursive --no-preserve=mode "$source/template" "$work/new"
  sed --in-place "s|^  inputs\.hatrack\.url = .*|  inputs.hatrack.url = \"${input//&/\\\&}\";|" "$work/new/flake.nix"
  nix flake lock "path:$work/new" 2>"$work/said" || {
    cat "$work/said" >&2
    fail "cannot lock $input" "correct the error above. Nothing was written"
  }
  commit=$(jq --exit-status --raw-output .nodes.hatrack.locked.rev "$work/new/flake.lock") ||
    fail "Nix did not lock $input to a commit" "commit all changes there. Nothing was written"
  # `main` is the default of hatrack.updates.branch.
  git init --quiet --initial-branch main "$work/new"
  git -C "$work/new" add --force .
}

main() {
  # For the ranges in patterns.
  export LC_ALL=C
  # The user may have enabled these features only on the command line.
  export NIX_CONFIG=${NIX_CONFIG-}$'\n''extra-experimental-features = nix-command flakes'
  parse_arguments "$@"
  check_folder
  choose_input
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  prepare
  { mkdir -p "$folder" && cp --recursive "$work/new/." "$folder"; } ||
    fail "cannot write $folder" "correct the error above, empty the folder, and run this again"

  say "created $folder, which takes hatrack from $input at ${commit:0:12}"
  [[ $input != git+file:* ]] ||
    say "note: keep that clone. Other computers, and a control plane with hatrack.updates, need a URL that they can reach in flake.nix"
  say "next: \`cd $folder\`, and add the first machine with \`nix run .#add -- control-1 root@ADDRESS\`"
}

main "$@"
