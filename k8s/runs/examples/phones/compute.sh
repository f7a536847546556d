#!/bin/sh
# Runs a program on all phones at once: `compute.sh PROGRAM`. It is a script, or is built for the processor of the phones.
# The program gets the index of its phone and the number of phones as arguments. What it prints is in results/INDEX.txt.
set -eu
[ $# = 1 ] || { echo "usage: $0 PROGRAM" >&2 && exit 2; }
program=$1

# shellcheck disable=SC2086 # the list is words
set -- ${HATRACK_ANDROID_SERIALS:?run this with hatrack submit, run or wear}
parts=$#

# Results that were fetched earlier have come along with the folder.
rm -rf results
mkdir results

# `adb shell` ends with 0 when its phone is lost, so only the program's own success gives the output its name.
compute() { # INDEX PHONE
    adb -s "$2" push "$program" /data/local/tmp/program >/dev/null &&
        adb -s "$2" shell "cd /data/local/tmp && rm -f output && chmod +x program && ./program $1 $parts >partial && mv partial output" &&
        adb -s "$2" pull /data/local/tmp/output "results/$1.txt" >/dev/null
}

index=0
for phone; do
    compute $index "$phone" </dev/null &
    index=$((index + 1))
done
wait

status=0 index=0
for phone; do
    [ -e "results/$index.txt" ] || { echo "part $index has failed on $phone" >&2 && status=1; }
    index=$((index + 1))
done
[ $status != 0 ] || echo "all $parts parts are in results/"
exit $status
