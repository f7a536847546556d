#!/system/bin/sh
# shellcheck shell=sh
# A program for compute.sh: prints this phone's share of the primes below 2000. Its arguments are its index and the number of phones.
number=$((2 + $1))
while [ $number -lt 2000 ]; do
    divisor=2
    while [ $((divisor * divisor)) -le $number ] && [ $((number % divisor)) != 0 ]; do divisor=$((divisor + 1)); done
    [ $((divisor * divisor)) -le $number ] || echo $number
    number=$((number + $2))
done
