# shellcheck shell=bash
# An operation for tests: it notes each start, and its argument says how it ends.
undo() { touch "$TEST_HOST/undone"; }
echo "$1 $EPOCHREALTIME" >>"$TEST_HOST/starts"
case $1 in
skip) skip "there is no need" ;;
fail) fail "it is beyond repair" ;;
crash) sh -c 'exit 75' ;;
wait*) until [ -e "$TEST_HOST/$1" ]; do sleep 0.05; done ;;
esac
