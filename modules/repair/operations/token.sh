# shellcheck shell=bash
# token:MACHINE: a new enrollment token, in a file that only root reads. The asker does not get it.
#
#   CLASSES    MACHINE=CLASS of each host of the flake, separated by spaces
#   SERVER     URL of the API server for the machine
#   TOKENS     folder of the token files
machine=$1 file=$TOKENS/$1.toml

[[ " $CLASSES " =~ " $machine="([^ ]+) ]] || skip "$machine is no host of the flake: add it there first"
class=${BASH_REMATCH[1]}
revoked=$(kubectl --request-timeout=20s get clusternodes.society.zeta.io "$machine" --ignore-not-found --output='jsonpath={.spec.revoked}') ||
  skip "the API server does not answer: bring it back first"
[ "$revoked" != true ] || skip "$machine is revoked: a person has to remove it first, with hatrack node remove"

install --directory --mode=700 "$TOKENS"
rm --force "$file.new"
hatrack token create "$machine" --class "$class" --server "$SERVER" --replace --output-file "$file.new"
undo() { rm --force "$file" "$file.new" && hatrack token revoke "$machine"; }
mv "$file.new" "$file"
hatrack token list --output json | jq --exit-status --arg node "$machine" 'any(.tokens[]; .node == $node)' >/dev/null ||
  fail "the cluster does not list the new token"
say "the token is in $file"
