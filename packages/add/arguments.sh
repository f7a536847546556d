# The command line. `install` reads the options that the two have in common.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of add.sh share their variables

own_usage() {
  cat <<'USAGE'
Usage: nix run .#add -- NAME [USER@]HOST [OPTION]...

Adds the machine at HOST to the cluster: describes it in hosts/NAME, makes its secrets, asks, erases its disk, installs
it, and waits until it is Ready. The first machine becomes the control plane, and gives you access to the cluster.

After an interruption, run the same command again. It never erases a machine that it has installed.

  --class CLASS        control-plane, gpu-worker, phone-orchestrator or worker [default: control-plane for the first
                       machine, then the class that matches its devices]
  --disk DISK          the disk for the system, by any of its names on the machine; repeat the option for a ZFS
                       mirror of two [default: the only disk]
  --disk-key FILE      encrypt the disks, with the passphrase in FILE
  --address ADDRESS    the address of the host [default: the one at which ssh has reached the machine]
  --ssh-key FILE       the public key that may log in as root, if the cluster has none yet [default: the one with
                       which ssh has logged in]
  --owner NAME         your name in the cluster, for the first machine [default: your login, or `admin` for root]
  --yes-erase NAME     erase without confirmation; NAME must be the name of the host
  --dry-run            print what would be proposed, and write nothing

As for `nix run .#install`: --identity, --port, --port-after, --kexec, --new-cluster, --ignore-network, --wait, --timeout.
USAGE
}

parse_own_arguments() {
  wanted_class='' wanted_disks=() wanted_address='' ssh_key='' owner='' only_propose=no
  local common=()
  while [ $# -gt 0 ]; do
    case $1 in
    --help | -h)
      own_usage
      exit 0
      ;;
    --?*=*)
      set -- "${1%%=*}" "${1#*=}" "${@:2}"
      continue
      ;;
    --dry-run) only_propose=yes ;;
    --class | --disk | --address | --ssh-key | --owner)
      [ -n "${2-}" ] || fail "$1 needs a value" "see --help"
      case $1 in
      --class) wanted_class=$2 ;;
      --disk) wanted_disks+=("$2") ;;
      --address) wanted_address=$2 ;;
      --ssh-key) ssh_key=$2 ;;
      --owner) owner=$2 ;;
      esac
      shift
      ;;
    --flake | --for-restore | --host-key | --report | --token) fail "$1 is an option of \`nix run .#install\` alone" "see --help" ;;
    *) common+=("$1") ;;
    esac
    shift
  done

  app=add parse_arguments "${common[@]}"
  check_own_arguments
}

check_own_arguments() {
  # For the ranges in patterns.
  local LC_ALL=C
  [[ $name =~ ^[a-z0-9]([-a-z0-9]{0,49}[a-z0-9])?$ ]] ||
    fail "\`$name\` cannot be the name of a host" "use at most 51 lower-case letters, digits and dashes, such as gpu-1"
  [ -n "$target" ] || fail "the address of the machine is missing" "run \`nix run .#add -- $name root@ADDRESS\`"

  case $wanted_class in
  '' | control-plane | gpu-worker | phone-orchestrator | worker) ;;
  pi-ai-hat) refuse_pi ;;
  *) fail "there is no class $wanted_class" "use control-plane, gpu-worker, phone-orchestrator or worker" ;;
  esac

  [ ${#wanted_disks[@]} -le 2 ] || fail "there are more than two disks" "name one for the system, or two for a mirror"
  [ -z "$disk_key" ] || [ -s "$disk_key" ] || fail "$disk_key is empty or missing" "write the passphrase of the disks into it"
  [ -z "$wanted_address" ] || is_address "$wanted_address" || fail "--address $wanted_address is not an IP address" "write it as 10.0.0.7, without a prefix length"
  [ -z "$ssh_key" ] || is_public_key "$(head --lines 1 -- "$ssh_key")" ||
    fail "$ssh_key is not a public ssh key" "name a file such as ~/.ssh/id_ed25519.pub"
  [ "$wait_seconds" -gt 0 ] || fail "--wait must be more than 0" "\`nix run .#install\` can install without waiting"

  [ -n "$owner" ] || owner=$(id --user --name | sed 's/^root$/admin/')
  [[ $owner =~ ^[A-Za-z0-9][-A-Za-z0-9._@+]{0,63}$ ]] ||
    fail "\`$owner\` cannot be your name in the cluster" "give one of letters, digits and . _ - @ + with --owner"
}

refuse_pi() {
  fail "a Raspberry Pi is installed from an SD card, not over ssh" "see docs/classes/pi-ai-hat.md of hatrack; $outcome"
}

has_terminal() { { : </dev/tty; } 2>/dev/null; }
