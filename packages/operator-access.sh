#!/usr/bin/env bash
# Creates the operator's kubeconfig, with a certificate for society:operator. It requests the certificate with the credentials of the k3s
# administrator, and renews it in the last third of its lifetime. If the certificate is still good and the cluster has the same CA, it changes
# nothing and succeeds.
#
#   KUBECONFIG         kubeconfig of the administrator
#   STATE_DIRECTORY    folder of the new kubeconfig
#   SOCIETY_USER       `lender` for society:lender, the user of `hatrack peer serve` [default: operator]
#   RESTART            unit to restart after a renewal, if it runs
set -euo pipefail
umask 077

readonly user=${SOCIETY_USER:-operator}
readonly access=$STATE_DIRECTORY/kubeconfig
readonly certificate=$STATE_DIRECTORY/$user.crt
readonly lifetime=$((90 * 24 * 60 * 60))
readonly patience=100

say() { printf '%s\n' "$*" >&2; }

# fail MESSAGE HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 1
}

# moment startdate|enddate: prints this date of the certificate in seconds since 1970.
moment() { date --date "$(openssl x509 -noout "-$1" -in "$certificate" | cut --delimiter = --fields 2)" +%s; }

# cluster FIELD [OPTION]...: prints a field of the cluster in a kubeconfig. --flatten reads a CA that is in a file of its own.
cluster() { kubectl config view "${@:2}" --minify --flatten --output "jsonpath={.clusters[0].cluster.$1}"; }

# While the administrator's kubeconfig cannot be read, as before k3s has started, the CA counts as the same.
has_same_ca() {
  local wanted
  wanted=$(cluster certificate-authority-data 2>/dev/null) || return 0
  [ "$(cluster certificate-authority-data --kubeconfig "$access")" = "$wanted" ]
}

lasts() {
  [ -s "$access" ] && [ -s "$certificate" ] || return 1
  local from until
  from=$(moment startdate) && until=$(moment enddate) || return 1
  [ $(((until - $(date +%s)) * 3)) -gt $((until - from)) ]
}

# Gets the certificate for the request in $work from the API server.
ask() {
  local name signed=''
  name=$(kubectl create --output name --filename - <<REQUEST
apiVersion: certificates.k8s.io/v1
kind: CertificateSigningRequest
metadata:
  generateName: hatrack-$user-
spec:
  signerName: kubernetes.io/kube-apiserver-client
  expirationSeconds: $lifetime
  usages: [client auth]
  request: $(base64 --wrap 0 "$work/request")
REQUEST
  )
  kubectl certificate approve "$name" >/dev/null
  SECONDS=0
  while [ -z "$signed" ] && [ "$SECONDS" -lt "$patience" ]; do
    sleep 0.2
    signed=$(kubectl get "$name" --output 'jsonpath={.status.certificate}')
  done
  kubectl delete "$name" >/dev/null
  [ -n "$signed" ] || fail "the certificate was not signed within $patience s" "check that kube-controller-manager runs with its signer"
  base64 --decode <<<"$signed" >"$work/$user.crt"
}

# The address and the CA of the API server come from the administrator's kubeconfig.
write_access() {
  local server name new=$work/kubeconfig
  server=$(cluster server)
  name=$(cluster tls-server-name)
  cluster certificate-authority-data | base64 --decode >"$work/ca.crt"
  {
    kubectl config --kubeconfig "$new" set-cluster cluster --server "$server" --tls-server-name "$name" \
      --certificate-authority "$work/ca.crt" --embed-certs
    kubectl config --kubeconfig "$new" set-credentials "$user" --client-key "$work/key" \
      --client-certificate "$work/$user.crt" --embed-certs
    kubectl config --kubeconfig "$new" set-context "$user" --cluster cluster --user "$user"
    kubectl config --kubeconfig "$new" use-context "$user"
  } >/dev/null
  kubectl --kubeconfig "$new" --cache-dir "$work/cache" --request-timeout 30s get --raw /api >/dev/null ||
    fail "the new kubeconfig does not work, and was not saved" \
      "the administrator's kubeconfig needs the CA of the cluster: kubectl config set-cluster NAME --certificate-authority FILE"
  mv "$work/$user.crt" "$certificate"
  mv "$new" "$access"
}

case $user in
operator) other=lender ;;
lender) other=operator ;;
*) fail "SOCIETY_USER is $user" "set it to operator or lender" ;;
esac
[ ! -e "$STATE_DIRECTORY/$other.crt" ] || fail "$access is the kubeconfig of the $other" "give the $user its own STATE_DIRECTORY"

if lasts && has_same_ca; then
  say "the $user's certificate is valid until $(openssl x509 -noout -enddate -in "$certificate" | cut --delimiter = --fields 2)"
  exit 0
fi
work=$(mktemp --directory "$STATE_DIRECTORY/new.XXXXXX")
trap 'rm -rf "$work"' EXIT
openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj "/CN=society:$user" \
  -keyout "$work/key" -out "$work/request" 2>/dev/null
ask
write_access
say "the $user has a new certificate"
# --no-block: at boot, that unit waits for this script.
[ -z "${RESTART-}" ] || systemctl --no-block try-restart "$RESTART"
