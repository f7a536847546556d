# The command line.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

usage() {
  cat <<'USAGE'
Usage: nix run .#install -- NAME [USER@]HOST [OPTION]...

Installs the host NAME of the flake on the machine at HOST, over ssh. All data on the host's disks is erased.
For a Raspberry Pi, `nix run .#install -- NAME` prints how to write its SD card.

  --flake FLAKE        the flake [default: .]
  --report             only write the machine's hardware report to hosts/NAME/facter.json of the flake. The machine
                       restarts into the installer, and its disks are not changed. A Raspberry Pi does not restart
  --dry-run            check the machine and print all commands, but change nothing
  --yes-erase NAME     erase without confirmation; NAME must be the name of the host
  --host-key FILE      the host's age key, plain or encrypted by sops [default: hosts/NAME/host.age of the flake]
  --token FILE         enrollment token, for a host that is not a member of Kubernetes and has no token in its secrets
                       [default: a new one, made with `hatrack token create`]
  --disk-key FILE      passphrase of encrypted disks
  --identity FILE      ssh key to log in with
  --port PORT          current ssh port of the machine [default: that of your ssh configuration]
  --port-after PORT    ssh port of the installer and of the new system [default: the port that each listens on; a
                       port that is forwarded to it stays]
  --kexec FILE|URL     the installer to restart into, a .tar.gz as nix-community/nixos-images builds it
                       [default: the machine downloads that of nixos-anywhere]
  --for-restore        install a server whose k3s waits for `nix run .#restore`, and does not found or join a cluster
  --new-cluster        install the founder although other servers of an earlier cluster may only be off or out of reach
  --ignore-network     only warn if the installer or the new system may be unreachable
  --wait MINUTES       how long to wait until the node is Ready; 90s means seconds, 0 does not wait [default: 15]
  --timeout MINUTES    limit of each wait for a login, a check, the installer's download or a restart [default: 15]
USAGE
}

parse_arguments() {
  # The state of the machine, for the hint of each error.
  outcome="nothing was changed"
  flake=. dry_run=no report=no erase='' host_key='' token='' disk_key='' identity='' port='' port_after=''
  kexec='' ignore_network=no for_restore=no new_cluster=no wait=15 timeout=15
  local positional=()
  while [ $# -gt 0 ]; do
    case $1 in
    --dry-run) dry_run=yes ;;
    --report) report=yes ;;
    --ignore-network) ignore_network=yes ;;
    --for-restore) for_restore=yes ;;
    --new-cluster) new_cluster=yes ;;
    --help | -h)
      usage
      exit 0
      ;;
    --flake | --yes-erase | --host-key | --token | --disk-key | --identity | --port | --port-after | --kexec | --wait | --timeout)
      [ $# -ge 2 ] || fail "$1 needs a value" "see --help"
      case $1 in
      --flake) flake=$2 ;;
      --yes-erase) erase=$2 ;;
      --host-key) host_key=$2 ;;
      --token) token=$2 ;;
      --disk-key) disk_key=$2 ;;
      --identity) identity=$2 ;;
      --port) port=$2 ;;
      --port-after) port_after=$2 ;;
      --kexec) kexec=$2 ;;
      --wait) wait=$2 ;;
      --timeout) timeout=$2 ;;
      esac
      shift
      ;;
    -*) fail "unknown option $1" "see --help" ;;
    *) positional+=("$1") ;;
    esac
    shift
  done
  case ${#positional[@]} in
  1 | 2) ;;
  0) fail "NAME and HOST are required" "see --help" ;;
  *) fail "\`${positional[2]}\` is one argument too many" "give NAME and HOST, and one value for each option; see --help" ;;
  esac
  name=${positional[0]}
  [[ $name != *@* ]] || fail "$name is not the name of a host" "the name comes first: nix run .#${app:-install} -- NAME root@ADDRESS"
  target=${positional[1]-}
  # ssh would take a URL, but nixos-anywhere does not, and would fail only after the restart.
  [[ $target != *://* && ! $target =~ ^[^:]*:[0-9]*$|\]:[0-9]*$ ]] ||
    fail "\`$target\` is not USER@HOST" "leave out ssh:// and the port, and give that with --port"
  # ssh takes an IPv6 address without the brackets that a URL needs.
  case $target in *\[*\]) target=${target/\[/} target=${target%\]} ;; esac
  wait_seconds=$(in_seconds --wait "$wait")
  [ "$for_restore,$new_cluster" != yes,yes ] || fail "--for-restore and --new-cluster exclude each other" "see --help"
  # Its node is Ready only after the restore.
  [ "$for_restore" = no ] || wait_seconds=0
  timeout_seconds=$(in_seconds --timeout "$timeout")
  [ "$timeout_seconds" -gt 0 ] || fail "--timeout must be more than 0" "see --help"
  check_port --port "$port"
  check_port --port-after "$port_after"
  [ -z "$identity" ] || [ -r "$identity" ] || fail "cannot read $identity" "name your private ssh key with --identity"
  [ -z "$erase" ] || check_confirmation
  check_kexec
  host_folder=$(find_host_folder)
}

# check_port OPTION VALUE
check_port() {
  [ -z "$2" ] || [[ $2 =~ ^[1-9][0-9]{0,4}$ && $2 -le 65535 ]] || fail "$1 $2 is not a port" "it must be between 1 and 65535"
}

check_confirmation() { [ "$erase" = "$name" ] || fail "\`$erase\` is not $name" "$outcome"; }

# nixos-anywhere takes anything that is not a file for a URL.
check_kexec() {
  case $kexec in '' | http://*.tar.gz | https://*.tar.gz) return ;; esac
  local hint="name the file or URL of a nixos-kexec-installer-….tar.gz of nix-community/nixos-images, or of one that is built like it"
  [[ -f $kexec && $kexec = *.tar.gz ]] || fail "--kexec $kexec is not a .tar.gz file" "$hint"
  local members
  members=$(tar --list --gzip --file - <"$kexec") || fail "cannot unpack $kexec" "$hint"
  grep --quiet --line-regexp '\(\./\)\?kexec/run' <<<"$members" || fail "$kexec is not an installer: it has no kexec/run" "$hint"
}
