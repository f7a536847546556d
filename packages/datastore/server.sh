#!/usr/bin/env bash
# The steps of `backup`, `restore` and `close-streams` that run on a server: `server.sh STEP [ARGUMENT...]`. It is sent over ssh and takes everything from
# the unit of k3s, so it works on the system of any release. Each step may be interrupted and repeated.
set -euo pipefail
export LC_ALL=C
umask 077

readonly state=/var/lib/hatrack-restore
# NixOS owns /etc/systemd/system. This folder is writable, and outlasts a switch and a reboot.
readonly hold=/etc/systemd/system.control/k3s.service.d/hatrack-restore.conf
readonly reset_unit=hatrack-reset.service
readonly backup_name=hatrack-backup

fail() {
  echo "$1" >&2
  exit 2
}

# Sets $unit, the text of k3s.service with one setting on each line, and what follows from its command.
read_unit() {
  unit=$(systemctl cat k3s.service | sed -e ':join' -e '/\\$/ { N; s/\\\n/ /; b join' -e '}') || fail "it has no k3s.service"
  command=$(sed -n 's/^ExecStart=//p' <<<"$unit" | tail -n 1)
  [[ $command =~ ^([^ ]+)\ +server( |$) ]] || fail "its k3s is not a server"
  k3s=${BASH_REMATCH[1]}
  data=$(flag --data-dir /var/lib/rancher/k3s)
  # k3s uses --etcd-snapshot-dir only for the snapshots of its schedule.
  snapshots=$data/server/db/snapshots
  scheduled=$(flag --etcd-snapshot-dir "$snapshots")
  token_file=$(flag --token-file)
  agent_token_file=$(flag --agent-token-file "$token_file")
  [[ -s $token_file && -s $agent_token_file ]] || fail "the files of its join tokens are missing or empty: $token_file $agent_token_file"
}

# flag NAME [DEFAULT]: prints its last value in the command of the unit.
flag() { if [[ $command =~ .*\ $1[=\ ]+([^ ]+) ]]; then echo "${BASH_REMATCH[1]}"; else echo "${2-}"; fi; }

version_of() { "$1" --version | sed -n 's/^k3s version v\([^ ]*\).*/\1/p'; }

ask() { "$k3s" kubectl --kubeconfig "$(flag --write-kubeconfig /etc/rancher/k3s/k3s.yaml)" --request-timeout 20s "$@"; }

is_ready() { systemctl is-active --quiet k3s.service && ask get --raw /readyz >/dev/null 2>&1; }

# A restored cluster has the CA and the objects of the old one. Only this id tells them apart.
id_in_cluster() { ask get configmap hatrack-restore --namespace kube-system --ignore-not-found --output 'jsonpath={.data.id}'; }

# remember NAME VALUE
remember() { mkdir -p $state && echo "$2" >"$state/$1.new" && sync "$state/$1.new" && mv "$state/$1.new" "$state/$1" && sync $state; }

recall() { [ ! -e "$state/$1" ] || cat "$state/$1"; }

digest() { sha256sum | cut --delimiter ' ' --fields 1; }

# A token may have the form K10CA::USER:PASSWORD. k3s uses the password.
digest_of_token() { sed -E 's/^\s+|\s+$//g; s/^K10[0-9a-f]*::[^:]*://' "$1" | tr --delete '\n' | digest; }

check_snapshot() { # FILE
  [[ $1 != *.zip ]] || fail "$1 is compressed: unpack it, and name the result"
  # etcd appends the digest of the database.
  [ "$(head --bytes -32 "$1" | digest)" = "$(tail --bytes 32 "$1" | od --address-radix n --format x1 --output-duplicates | tr --delete ' \n')" ] ||
    fail "$1 is damaged, or is not a snapshot of etcd"
  # k3s keeps the cluster's keys under a name that follows from the token with which they are encrypted.
  grep --quiet --text --fixed-strings "/bootstrap/$(digest_of_token "$token_file" | cut --characters 1-12)" "$1" ||
    fail "$1 was made with another token than that in $token_file"
}

describe_snapshot() { # FILE
  echo "time=$(date --utc --reference "$1" +%FT%TZ)"
  echo "size=$(stat --dereference --format %s "$1")"
  echo "digest=$(digest <"$1")"
}

describe_server() {
  echo "name=$(flag --node-name)"
  echo "k3s=$(version_of "$k3s")"
  echo "token=$(digest_of_token "$token_file")"
  echo "agentToken=$(digest_of_token "$agent_token_file")"
}

step_look() {
  local cluster
  describe_server
  echo "joins=$(flag --server)"
  echo "id=$(recall id)"
  echo "unfinished=$(recall unfinished)"
  # A new server has no folder of k3s yet.
  echo "free=$(df --block-size 1 --output=avail "$data" /var/lib 2>/dev/null | sed -n '2 { s/ //g; p }')"
  [ ! -e /var/lib/hatrack-trial/trial ] || echo "trial=yes"
  flock --nonblock /run/hatrack-trial.lock true && [ "$(systemctl is-system-running)" != stopping ] || echo "busy=yes"
  [ ! -d "$data/server/db/etcd/member" ] || echo "database=yes"
  if is_ready; then
    cluster=$(id_in_cluster)
    echo "ready=yes"
    echo "cluster=$cluster"
  fi
}

step_previous_k3s() { # MINOR-VERSION
  local system
  system=$(hatrack-trial previous "$1") || fail "it has no system to go back to"
  version_of "$system/sw/bin/k3s"
}

# A system that cannot be switched to, for example with another NVIDIA driver, is booted. Status 75 is a refusal.
step_roll_back() { # MINOR-VERSION
  local system status=0
  system=$(hatrack-trial previous "$1")
  hatrack-trial rollback --force "$system" || status=$?
  [[ $status != 0 && $status != 75 ]] || return $status
  hatrack-trial rollback --force --boot "$system"
  systemctl reboot
}

# step_listens ADDRESS: prints whether something answers there on the port of k3s.
step_listens() { if timeout 10 bash -c ": <>/dev/tcp/$1/6443" 2>/dev/null; then echo yes; else echo no; fi; }

list_snapshots() { find "$snapshots" "$scheduled" -maxdepth 1 -type f "$@" 2>/dev/null || true; }

# step_find_snapshot NAME: a path, the name of a snapshot, or the start of one. k3s ends each name with the time.
step_find_snapshot() {
  local file=$1
  if [[ $1 != /* ]]; then
    file=$(list_snapshots -name "$1" -print -quit)
    [ -n "$file" ] ||
      file=$(list_snapshots -name "$1-*" | sed -E 's/.*-([0-9]+)(\.zip)?$/\1 &/' | sort --numeric-sort | tail -n 1 | cut --delimiter ' ' --fields 2-)
  fi
  [ -f "$file" ] || fail "it has no snapshot $1. Its snapshots are: $(list_snapshots -printf '%f\n' | sort --unique | xargs)"
  check_snapshot "$file"
  echo "file=$file"
  describe_snapshot "$file"
}

delete_own_snapshots() {
  local file
  for file in "$snapshots/$backup_name"-*; do
    [ ! -e "$file" ] || "$k3s" etcd-snapshot delete --data-dir "$data" "${file##*/}" >/dev/null 2>&1 || true
    rm -f "$file"
  done
}

# Prints a tar archive with a new snapshot and the tokens, of which it makes no copy.
step_pack() {
  local said files
  exec 9>/run/hatrack-backup.lock
  flock --nonblock 9 || fail "another backup is running"
  links=$(mktemp -d)
  trap 'rm -rf "$links"; delete_own_snapshots' EXIT
  delete_own_snapshots
  said=$("$k3s" etcd-snapshot save --data-dir "$data" --name $backup_name --etcd-snapshot-compress=false 2>&1) || fail "$said"
  # k3s ends with 0 even if the snapshot has failed.
  files=("$snapshots/$backup_name"-*[0-9])
  [ -f "${files[0]}" ] || fail "k3s has saved no snapshot: see \`journalctl --unit k3s\` there"
  check_snapshot "${files[0]}"
  { echo format=1 && describe_server && describe_snapshot "${files[0]}"; } >"$links/about"
  ln --symbolic "$token_file" "$links/k3s-token"
  ln --symbolic "$agent_token_file" "$links/k3s-agent-token"
  ln --symbolic "${files[0]}" "$links/snapshot"
  tar --create --dereference --hard-dereference --directory "$links" about k3s-token k3s-agent-token snapshot
}

# The agent, which is not root, serves the time of this file as a metric. A server of an older release lacks the folder.
step_note_backup() { install -D -m 644 /dev/null /var/lib/hatrack-backup/made; }

# Stores the standard input as the snapshot to restore, and prints its path.
step_receive() {
  mkdir -p $state
  cat >$state/snapshot
  check_snapshot $state/snapshot
  sync $state/snapshot
  echo $state/snapshot
}

# place_hold ROOT: while this file exists, neither a boot nor a switch nor a keeper starts k3s. Without its database, the k3s of a founder
# would found a new cluster.
place_hold() {
  printf '[Unit]\n# k3s waits for the end of a restore.\nConditionPathExists=!%s\n' $hold | install -D -m 644 /dev/stdin "$1$hold"
  sync "$1$hold" "$1${hold%/*}"
}

step_hold() {
  place_hold ''
  systemctl daemon-reload
  systemctl stop k3s.service
  # That of an interrupted restore may still run.
  [ ! -e /run/systemd/system/$reset_unit ] || systemctl stop $reset_unit
}

# Moves the database and the keys into $kept. k3s does not start with keys that are newer than those of its database.
set_aside() {
  local part
  [ -e $hold ] || fail "k3s is not stopped for the restore: is another one running?"
  rm -f $state/id $state/unfinished
  mkdir -p "$data/before-restore"
  # What an interrupted restore has left is not the old database.
  kept=$(mktemp -d "$data/before-restore/$(recall repeats)$(date --utc +%Y%m%dT%H%M%SZ).XXXX")
  mkdir "$kept/db"
  for part in db/etcd db/reset-flag cred tls token agent-token node-token; do
    [[ ! -e $data/server/$part && ! -L $data/server/$part ]] || mv "$data/server/$part" "$kept/$part"
  done
  sync --file-system "$kept"
  [[ ! -d $kept/db/etcd || -e $state/repeats ]] || echo "  its database and keys are kept in $kept" >&2
  remember repeats interrupted-
}

# step_reset FILE DIGEST ID SECONDS: makes this server the only member of a cluster with the snapshot. The reset needs all flags of the unit:
# without them it leaves out the key of Secrets, and gives the member the address of the default route.
step_reset() {
  [[ $1 =~ ^[-_./+:@[:alnum:]]+$ ]] || fail "the path $1 has special characters: rename the file"
  [ "$(digest <"$1")" = "$2" ] || fail "$1 has changed since it was checked"
  check_snapshot "$1"
  set_aside
  # With --token-file alone, k3s refuses to restore unless this file exists. It writes to it later, so a link will not do.
  install -D -m 600 "$token_file" "$data/server/token"
  # As a unit it has the environment of k3s, and outlasts the connection.
  mkdir -p /run/systemd/system
  install -m 644 /dev/stdin /run/systemd/system/$reset_unit <<UNIT
[Unit]
Description=Reset of k3s to a snapshot of etcd
[Service]
Type=oneshot
TimeoutStartSec=$4
StandardOutput=append:$kept/reset.log
$(grep --extended-regexp '^(Environment|EnvironmentFile|Limit[A-Z]+)=' <<<"$unit" || true)
ExecStart=$command --cluster-reset --cluster-reset-restore-path=$1
UNIT
  systemctl daemon-reload
  systemctl start $reset_unit 2>/dev/null || systemctl reset-failed $reset_unit || true
  rm /run/systemd/system/$reset_unit
  # k3s also ends with 0 after a signal, and after some failures.
  grep --quiet 'membership has been reset' "$kept/reset.log" ||
    fail "$(tail -n 3 "$kept/reset.log")"$'\n'"k3s has not finished the reset: its log is $kept/reset.log"
  sync --file-system "$data"
  remember id "$3"
  remember unfinished "$2"
}

await_ready() { # SECONDS
  local deadline=$((SECONDS + $1))
  until is_ready; do
    [ $SECONDS -lt $deadline ] || fail "k3s is not ready after $1 seconds: see \`journalctl --unit k3s\` there"
    sleep 1
  done
}

# step_restart SECONDS. The unit has no limit for its start.
step_restart() {
  timeout "$1" systemctl try-restart k3s.service || fail "k3s has not restarted within $1 seconds: see \`journalctl --unit k3s\` there"
  await_ready "$1"
}

# start SECONDS
start() {
  local renewal
  rm -f $hold
  sync --file-system /etc/systemd
  systemctl daemon-reload
  systemctl start --no-block k3s.service
  await_ready "$1"
  rm -f $state/repeats
  # Operator, lender and agent may have certificates of a cluster that the founder has founded meanwhile. Not every server has all.
  for renewal in hatrack-operator-access hatrack-peers-access hatrack-enroll; do systemctl start --no-block $renewal.service 2>/dev/null || true; done
}

# step_found ID SECONDS: starts the founder after its reset.
step_found() {
  [ "$(recall id)" = "$1" ] || fail "it has not been reset for this restore"
  start "$2"
  ask apply --server-side --force-conflicts --validate=false --filename - >/dev/null <<OBJECT
{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "hatrack-restore", "namespace": "kube-system"}, "data": {"id": "$1"}}
OBJECT
}

# step_admit NAME: a server that was installed again has another password than the snapshot knows. k3s does this only for the founder.
step_admit() { ask delete secret "$1.node-password.k3s" --namespace kube-system --ignore-not-found >/dev/null; }

# step_join ID SECONDS. A server that has begun to join keeps its database: etcd would refuse a second member with its name.
step_join() {
  [ -n "$(flag --server)" ] || fail "its k3s has no server to join"
  if [ "$(recall id)" != "$1" ]; then
    set_aside
    remember id "$1"
  fi
  start "$2"
  [ "$(id_in_cluster)" = "$1" ] || fail "it has joined another cluster than that of the founder, at $(flag --server)"
}

# Pods outlast the restart of k3s. A watch that has seen newer versions than the snapshot has would keep objects that are gone, and miss new
# ones. The pods that serve Longhorn's volumes have no Deployment, and go on.
step_restart_controllers() {
  local namespace found
  for namespace in kube-system argocd society-system longhorn-system; do
    found=$(ask get deployments,statefulsets,daemonsets --namespace $namespace --output name)
    [ $namespace != longhorn-system ] || found=$(grep --extended-regexp '^deployment|/longhorn-manager$' <<<"$found") || true
    # shellcheck disable=SC2086 # the list is words
    [ -z "$found" ] || ask rollout restart --namespace $namespace $found >/dev/null
  done
}

step_finish() { rm -f $state/unfinished $state/snapshot; }

case ${1-} in
place_hold) "$@" ;;
*)
  read_unit
  "step_$1" "${@:2}"
  ;;
esac
