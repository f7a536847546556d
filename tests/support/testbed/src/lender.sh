# shellcheck shell=sh
# Runs `hatrack peer serve` until standard input is closed, so that a killed test leaves no process behind.
#
# usage: unshare --mount --pid --fork --kill-child sh lender.sh FOLDER HATRACK OPTION...
#
# Its user exists only in this mount namespace, and could not enter the folders above the program and its files.
set -eu
folder=$1 hatrack=$2
shift 2
chown -R 64124 "$folder"
mount -t tmpfs -o mode=755 none /run
mkdir /run/state
touch /run/hatrack
mount --bind "$folder" /run/state
mount --bind "$hatrack" /run/hatrack
{ grep -v '^hatrack-peers:' /etc/passwd && echo 'hatrack-peers:*:64124:64124::/:/bin/sh'; } >/run/passwd
mount --bind /run/passwd /etc/passwd
cd /
HOME=/ KUBECONFIG=/run/state/kubeconfig setpriv --reuid 64124 --regid 64124 --clear-groups --no-new-privs \
    /run/hatrack peer serve --state /run/state/sshd "$@" &
exec cat >/dev/null 2>&1
