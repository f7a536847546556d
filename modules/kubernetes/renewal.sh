# shellcheck shell=bash
# Restarts k3s if one of its certificates expires within 60 days. k3s renews them only when it starts, and only in their last 90 or 120 days.
#
#   DATA    the folder of k3s
readonly margin=$((60 * 24 * 60 * 60))
# Seconds for which k3s may start.
readonly patience=600

# Prints the certificates that are due. It leaves out those that a restart does not renew, such as the CAs, and openssl reads only the first of a file.
due() {
  local file
  for file in "$DATA"/agent/{client,serving}-kubelet.crt \
    "$DATA"/server/tls/{client-{admin,auth-proxy,controller,kube-apiserver,scheduler,supervisor},serving-kube-apiserver}.crt \
    "$DATA"/server/tls/etcd/{client,server-client,peer-server-client}.crt; do
    [ ! -e "$file" ] || openssl x509 -noout -checkend $margin -in "$file" >/dev/null || echo "$file"
  done
}

[ -n "$(due)" ] || exit 0

# A trial would take the restart for a fault of its system. A k3s that was stopped renews when it starts.
if [ -n "$(systemctl list-units --state active,activating --plain --no-legend 'hatrack-trial*')" ] || ! systemctl is-active --quiet k3s.service; then
  echo "k3s is not running, or a new system is on trial: trying again tomorrow"
  exit 0
fi

printf 'restarting k3s, whose pods keep running, to renew:\n%s\n' "$(due)"
systemctl try-restart --no-block k3s.service
for ((waited = 0; waited < patience; waited += 10)); do
  sleep 10
  [ -n "$(due)" ] || exit 0
done

printf 'error: k3s has not renewed:\n%s\nhint: see journalctl --unit k3s\n' "$(due)" >&2
exit 1
