#!/bin/sh
# Runs the instrumented tests of an app, with one shard on each phone: `shard-tests.sh APP.apk TESTS.apk PACKAGE/RUNNER`.
# The report of each shard is in results/. The exit code is 1 if a test has failed, or if a shard has not run to its end.
set -eu
[ $# = 3 ] || { echo "usage: $0 APP.apk TESTS.apk PACKAGE/RUNNER" >&2 && exit 2; }
app=$1 tests=$2 runner=$3

# shellcheck disable=SC2086 # the list is words
set -- ${HATRACK_ANDROID_SERIALS:?run this with hatrack submit, run or wear}
shards=$#

# Results that were fetched earlier have come along with the folder.
rm -rf results
mkdir results

shard() { # INDEX PHONE
    adb -s "$2" install -r -t "$app" && adb -s "$2" install -r -t "$tests" &&
        adb -s "$2" shell am instrument -w -e numShards "$shards" -e shardIndex "$1" "$runner"
}

index=0
for phone; do
    shard $index "$phone" >"results/shard-$index.txt" 2>&1 </dev/null &
    index=$((index + 1))
done
wait

# `am instrument` ends with 0 also after a failed test.
status=0 index=0
for phone; do
    report=results/shard-$index.txt
    summary=$(grep '^OK (' "$report") || { summary="failed, see $report" && status=1; }
    echo "shard $index on $phone: $summary"
    index=$((index + 1))
done
exit $status
