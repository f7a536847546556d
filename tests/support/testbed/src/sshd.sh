# shellcheck shell=sh
# Runs sshd with the user of the tunnel until standard input is closed, so that a killed test leaves no process behind.
#
# usage: unshare --mount --pid --fork --kill-child sh sshd.sh FOLDER AGENT
#
# The user exists only in this mount namespace, and has the group of the files that an agent of root writes. sshd wants its
# AuthorizedKeysCommand in folders that only root may write to.
set -eu
folder=$1 agent=$2
mount -t tmpfs -o mode=755 none /run
mkdir /run/sshd
touch /run/hatrack-agent
mount --bind "$agent" /run/hatrack-agent
{ grep -v '^hatrack-gate:' /etc/passwd && echo 'hatrack-gate:*:64123:0::/:/bin/sh'; } >/run/passwd
mount --bind /run/passwd /etc/passwd
# bash would read it before each command of root.
[ ! -f /root/.bashrc ] || mount --bind /dev/null /root/.bashrc
/usr/sbin/sshd -D -e -f "$folder/sshd_config" 2>>"$folder/log" &
cat >/dev/null
