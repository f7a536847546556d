#!/usr/bin/env bash
# Installs a host of a flake on a machine over ssh, and waits until its node is Ready.
set -euo pipefail

# The folder of look.sh: that of this file, unless the package sets another.
: "${HATRACK_LIBEXEC:=$(dirname "${BASH_SOURCE[0]}")}"

# The installer and the files that it copies are kept in memory.
readonly LEAST_MEMORY_KB=1500000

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
  --port PORT          current ssh port of the machine [default: 22]
  --port-after PORT    ssh port of the installer and of the new system [default: 22]
  --wait MINUTES       how long to wait until the node is Ready; 90s means seconds, 0 does not wait [default: 15]
USAGE
}

say() { printf '%s\n' "$*" >&2; }

# fail PROBLEM HINT
fail() {
  say "error: $1"
  say "hint: $2"
  exit 2
}

# refuse TITLE REASON...
refuse() {
  say "error: $1:"
  shift
  printf '  %s\n' "$@" >&2
  say "hint: $outcome"
  exit 1
}

step() { say "[$1/6] $2"; }

# Runs a command. A dry run prints it instead.
run() {
  if [ "$dry_run" = yes ]; then
    printf '%q ' "$@"
    printf '\n'
  else
    "$@"
  fi
}

# run_into FILE COMMAND...
run_into() {
  local file=$1
  shift
  if [ "$dry_run" = yes ]; then
    printf '%q ' "$@"
    printf '>%q\n' "$file"
  else
    "$@" >"$file"
  fi
}

parse_arguments() {
  # The state of the machine, for the hint of each error.
  outcome="nothing was changed"
  flake=. dry_run=no report=no erase='' host_key='' token='' disk_key='' identity='' port=22 port_after=22 wait=15
  local positional=()
  while [ $# -gt 0 ]; do
    case $1 in
    --dry-run) dry_run=yes ;;
    --report) report=yes ;;
    --help | -h)
      usage
      exit 0
      ;;
    --flake | --yes-erase | --host-key | --token | --disk-key | --identity | --port | --port-after | --wait)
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
      --wait) wait=$2 ;;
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
  *) fail "NAME and HOST are required" "see --help" ;;
  esac
  name=${positional[0]}
  [[ $name != *@* ]] || fail "$name is not the name of a host" "the name comes first: nix run .#install -- NAME root@ADDRESS"
  target=${positional[1]-}
  # ssh takes an IPv6 address without the brackets that a URL needs.
  case $target in *\[*\]) target=${target/\[/} target=${target%\]} ;; esac
  [[ $wait =~ ^[0-9]+s?$ ]] || fail "--wait $wait is not a number of minutes or seconds" "see --help"
  case $wait in *s) wait_seconds=${wait%s} ;; *) wait_seconds=$((wait * 60)) ;; esac
  host_folder=$(find_host_folder)
}

# Prints the host's folder in the flake, or nothing if the flake is not a local folder.
find_host_folder() {
  local root=${flake%%\?*}
  case $root in
  path:* | git+file:*)
    root=${root#*:}
    root=${root#//}
    ;;
  . | .. | ./* | ../* | /*) ;;
  *) return ;;
  esac
  [[ ! $flake =~ [?\&]dir=([^\&]*) ]] || root+=/${BASH_REMATCH[1]}
  root=$(realpath --canonicalize-missing "$root")
  # Like Nix, search the parent folders for the flake.
  local above=$root
  until [ -z "$above" ] || [ -e "$above/flake.nix" ]; do above=${above%/*}; done
  root=${above:-$root}
  if [ "$root" -ef . ]; then
    echo "hosts/$name"
  else
    echo "$root/hosts/$name"
  fi
}

read_facts() {
  facts=$(nix eval --json "$flake#nixosConfigurations.$name.config.hatrack.installation") ||
    fail "the flake has no host $name, or the host does not evaluate" "correct the error above; \`nix flake check\` checks all hosts"
  mapfile -t disks < <(jq --raw-output '.disks[]' <<<"$facts")
}

fact() { jq --raw-output ".$1 // empty" <<<"$facts"; }

explain_card() {
  cat <<CARD
$name is installed from an SD card. Write it with:

  nix build $flake#nixosConfigurations.$name.config.system.build.sdImage
  zstd --decompress --stdout result/sd-image/*.img.zst | sudo dd of=/dev/disk/by-id/YOUR-CARD bs=4M conv=fsync status=progress

On a machine that is not aarch64, the build needs a remote builder or boot.binfmt.emulatedSystems = [ "aarch64-linux" ].
Insert the card and switch the Pi on. \`hatrack nodes $name\` shows it once it has registered.
CARD
  local place reader
  place=$(fact hostKey)
  # For a remote flake, print the path in a local copy.
  : "${host_folder:=hosts/$name}"
  find_host_key
  reader=$(printf '%q ' "${key_reader[@]}")
  [ -z "$place" ] || cat <<CARD

The card contains no secrets. After the first boot, copy the key that decrypts them to the Pi, and restart it:

  key=\$(${reader% }) && ssh root@ADDRESS \\
    'install -D -m 400 /dev/stdin $place && systemctl reboot' <<<"\$key"
CARD
  place=$(fact tokenFile)
  [ -z "$place" ] || cat <<CARD

The Pi enrolls with a token. Copy it there after the first boot:

  token=\$(hatrack token create $name --class $(fact class)) && ssh root@ADDRESS \\
    'install -D -m 600 /dev/stdin $place && systemctl restart hatrack-agent' <<<"\$token"
CARD
}

# Sets $host_key, the file with the host's key, and $key_reader, the command that prints the key.
find_host_key() {
  if [ -z "$host_key" ]; then
    [ -n "$host_folder" ] || fail "the age key of $name was not found, because $flake is not a local folder" "name the file of the key with --host-key"
    host_key=$host_folder/host.age
  fi
  if [ -f "$host_key" ] && ! grep -q '"sops"\|^sops:' "$host_key"; then
    key_reader=(cat "$host_key")
  else
    key_reader=(sops decrypt "$host_key")
  fi
}

# Puts a wrapper of ssh into the PATH. nixos-anywhere switches the check of host keys off, but ssh uses the first value of an
# option, which is that of the wrapper.
prepare_ssh() {
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  mkdir "$work/bin"
  # A machine that loses its power does not close its connections. ssh gives up after a minute of silence.
  local real checks=(-o ConnectTimeout=10 -o ServerAliveInterval=10 -o ServerAliveCountMax=5)
  real=$(command -v ssh)
  # The host key stays the same when the port changes.
  [ "$port" = "$port_after" ] || checks+=(-o "HostKeyAlias=$(known_as "$real")")
  {
    echo '#!/bin/sh'
    printf '%q ' exec "$real" -o StrictHostKeyChecking=yes -o "UserKnownHostsFile=${HATRACK_KNOWN_HOSTS:-$HOME/.ssh/known_hosts}" "${checks[@]}"
    echo '"$@"'
  } >"$work/bin/ssh"
  chmod +x "$work/bin/ssh"
  PATH=$work/bin:$PATH
  ssh_options=(-p "$port")
  anywhere_options=(--ssh-port "$port" --post-kexec-ssh-port "$port_after")
  if [ -n "$identity" ]; then
    ssh_options+=(-i "$identity" -o IdentitiesOnly=yes)
    anywhere_options+=(-i "$identity")
  fi
}

# Prints the name under which known_hosts has the key of the target at its first port.
known_as() {
  local settings name
  settings=$("$1" -G -p "$port" "$target")
  name=$(awk '$1 == "hostkeyalias" { print $2 }' <<<"$settings")
  [ -n "$name" ] || name=$(awk '$1 == "hostname" { print $2 }' <<<"$settings")
  if [ "$port" = 22 ]; then echo "$name"; else echo "[$name]:$port"; fi
}

# as_typed TARGET: prints the ssh command for people to paste.
as_typed() {
  local words=(ssh)
  [ "${ssh_options[1]}" = 22 ] || words+=(-p "${ssh_options[1]}")
  [ -z "$identity" ] || words+=(-i "$identity")
  printf '%q ' "${words[@]}"
  printf %s "$1"
}

# access_of SSH-COMMAND ADDRESS: prints the command that copies the kubeconfig of the founder.
access_of() { printf "(umask 077; %s cat /etc/rancher/k3s/k3s.yaml | sed 's/127.0.0.1/%s/' >kubeconfig)" "$1" "$(in_url "$2")"; }

# From now on, ssh connects to the installer or to the new system.
use_port_after() {
  ssh_options[1]=$port_after
  anywhere_options[1]=$port_after
}

be_in_the_installer() {
  # nixos-anywhere does not restart a machine that runs an installer already, so its port stays.
  [ "$(seen_value installer)" = yes ] || use_port_after
  outcome="nothing was erased; the machine is in the installer"
}

look_command() { looks=(ssh "${ssh_options[@]}" -o ConnectTimeout=10 "$1" sh -s -- "${disks[@]@Q}"); }

print_look() {
  look_command "$1"
  printf '%q ' "${looks[@]}"
  printf '<%q\n' "$HATRACK_LIBEXEC/look.sh"
}

# look TARGET: puts the facts about the machine into $seen. This changes nothing, so a dry run does it too.
look() {
  [ "$dry_run" = no ] || print_look "$1"
  look_command "$1"
  seen=$("${looks[@]}" <"$HATRACK_LIBEXEC/look.sh") ||
    fail "cannot check $1 over ssh" "if ssh gives no other reason above, log in once with \`$(as_typed "$1")\`, compare the host key and install your own key there; $outcome"
}

seen_value() { sed -n "s/^$1=//p" <<<"$seen"; }

# Whether the initrd has this kernel module. In names of modules, `-` and `_` are the same.
drives() { jq --exit-status --arg driver "${1//-/_}" '[.initrdModules[]? | gsub("-"; "_") == $driver] | any' <<<"$facts" >/dev/null; }

# Prints a reason if the machine must not restart.
node_that_runs() {
  [ -z "$(seen_value running)" ] ||
    echo "it is a running node of a cluster ($(seen_value running | tr '\n' ' ')is active): drain it, then stop it there"
}

# Prints a reason if Secure Boot prevents the installation: neither the installer nor the boot loader of NixOS is signed. If the installer
# already runs, it does not matter that the state is unknown.
secure_boot_in_the_way() {
  case $(seen_value secureboot),$(seen_value installer) in
  yes,*) echo "its Secure Boot is on, but the installer and NixOS are not signed: switch it off in the firmware" ;;
  unknown,no) echo "it does not say whether Secure Boot is on, which would refuse the installer: run \`mount -t efivarfs efivarfs /sys/firmware/efi/efivars\` there, which makes the firmware's variables readable" ;;
  esac
}

# Whether the machine has the hardware id of the host, if that has one. A user who cannot read it is let through: the second check runs as
# root in the installer.
is_the_hardware() { # TARGET
  local id
  id=$(fact hardwareId)
  [ -n "$id" ] || return 0
  [[ $1 = root@* || $(seen_value id) != unreadable* ]] || return 0
  grep --quiet --ignore-case --line-regexp --fixed-strings -e "id=$id" -e "mac=$id" <<<"$seen"
}

# Collects all reasons against the installation, so that people can correct them at once.
judge() {
  local problems=() architecture
  architecture=$(seen_value architecture)
  [ "$architecture-linux" = "$(fact system)" ] ||
    problems+=("it is $architecture, but $name is built for $(fact system)")
  [ "$(seen_value uefi)" = yes ] ||
    problems+=("it was not started by UEFI: switch its firmware from legacy to UEFI")
  local signed
  signed=$(secure_boot_in_the_way)
  [ -z "$signed" ] || problems+=("$signed")
  [ "$(seen_value memory)" -ge $LEAST_MEMORY_KB ] ||
    problems+=("it has $(($(seen_value memory) / 1024)) MiB of memory, but the installer needs $((LEAST_MEMORY_KB / 1024))")
  local runs
  runs=$(node_that_runs)
  [ -z "$runs" ] || problems+=("$runs")
  is_the_hardware "$1" ||
    problems+=("it does not have the hardware id of $name, $(fact hardwareId): if this is the right machine, correct hatrack.host.hardwareId")
  local missing
  missing=$(seen_value disk | sed -n 's/ missing$//p')
  local disk module
  while read -r disk module; do
    [ -z "$module" ] || drives "$module" ||
      problems+=("it reaches $disk through the kernel module $module, which the initrd of $name does not have: make a hardware report (--report) and set hardware.facter.reportPath, or add the module to boot.initrd.availableKernelModules")
  done < <(seen_value driver)
  [ -z "$missing" ] ||
    problems+=("it does not have these disks of $name: $(tr '\n' ' ' <<<"$missing")(see ls -l /dev/disk/by-id there)")
  local busy place
  while read -r busy place; do
    problems+=("$busy is in use ($place), and its data would be erased: make sure that this is the right machine, then unmount it there")
  done < <(seen_value busy)
  [ ${#problems[@]} -eq 0 ] || refuse "$name cannot be installed on $1" "${problems[@]}"
}

show_disks() {
  say "These disks of $(seen_value hostname) will be erased:"
  seen_value disk | awk '{ printf "  %s, %d GB: ", $1, $2 / 1e9; $1 = $2 = ""; print substr($0, 3) }' >&2
}

lacks_tpm() { [ "$(fact encrypted)" = true ] && [ "$(seen_value tpm)" != yes ]; }

# Before the confirmation, this is only a warning: the current system may lack the driver of the TPM.
warn_of_tpm() {
  knows_of_tpm=no
  lacks_tpm || return 0
  knows_of_tpm=yes
  say "warning: $(seen_value hostname) shows no TPM 2.0: if the installer finds none either, you must type the passphrase of the disks at the console at each boot"
}

# Runs in the installer, whose kernel has the drivers. disko skips a missing TPM silently.
judge_tpm() {
  lacks_tpm || return 0
  local without="it has no TPM 2.0: you must type the passphrase of the disks at the console at each boot"
  [ "$knows_of_tpm" = yes ] || refuse "$name cannot be installed on $1 without another confirmation" "$without. Start again to confirm this"
  say "warning: $without"
}

confirm() {
  if [ -z "$erase" ] && [ "$dry_run" = no ]; then
    read -r -p "Type the name of the host to erase them: " erase </dev/tty || true
  fi
  if [ "$dry_run" = no ] && [ "$erase" != "$name" ]; then
    fail "\`$erase\` is not $name" "$outcome"
  fi
}

build() {
  local attribute=$flake#nixosConfigurations.$name.config.system.build
  if [ "$dry_run" = yes ]; then
    run nix build --no-link --print-out-paths "$attribute.diskoScript" "$attribute.toplevel"
    nix eval --raw "$attribute.toplevel.drvPath" >/dev/null || fail "$name does not build" "correct the error above; $outcome"
    disko_script=DISKO-SCRIPT toplevel=TOPLEVEL
    return
  fi
  if ! { disko_script=$(nix build --no-link --print-out-paths "$attribute.diskoScript") &&
    toplevel=$(nix build --no-link --print-out-paths "$attribute.toplevel"); }; then
    fail "$name does not build" "correct the error above; $outcome"
  fi
}

# The machine needs the host's key at its first boot, to decrypt its secrets.
collect_files() {
  extra=() files=$work/files
  [ "$dry_run" = no ] || files=EXTRA-FILES
  local place
  place=$(fact hostKey)
  if [ -n "$place" ]; then
    find_host_key
    [ -f "$host_key" ] ||
      fail "$host_key does not exist, but $name needs it to decrypt its secrets" "create it with \`nix run .#init\`, or name another file with --host-key"
    run install -D -m 600 /dev/null "$files$place"
    run_into "$files$place" "${key_reader[@]}"
    [ "$dry_run" = yes ] || grep -q '^AGE-SECRET-KEY-' "$files$place" ||
      fail "$host_key is not an age key" "use the key that \`nix run .#init\` created"
  fi
  if [ "$(fact encrypted)" = true ]; then
    [ -n "$disk_key" ] || fail "the disks of $name are encrypted, but there is no passphrase" "name a file with the passphrase: --disk-key FILE"
    [ -s "$disk_key" ] || fail "$disk_key is empty" "write the passphrase of the disks of $name into it"
    extra+=(--disk-encryption-keys /tmp/disk.key "$disk_key")
  fi
}

no_token() {
  fail "cannot create an enrollment token for $name" \
    "run \`hatrack token create $name --class $(fact class)\` on a computer with access to the cluster, and name its output with --token; $outcome"
}

# Checks that a token can be created. It is created after the confirmation, because it revokes earlier tokens of the machine.
judge_token() {
  if [ -z "$(fact tokenFile)" ]; then
    return
  elif [ -n "$token" ]; then
    [ -s "$token" ] || fail "$token is empty" "name a file with the output of \`hatrack token create\`"
  elif [ "$dry_run" = yes ]; then
    run hatrack token list
  elif ! hatrack token list >/dev/null 2>"$work/answer"; then
    cat "$work/answer" >&2
    no_token
  fi
}

# Copies the token next to the host's key. `--replace` revokes the tokens of earlier attempts.
collect_token() {
  local place
  place=$(fact tokenFile)
  [ -n "$place" ] || return 0
  run install -D -m 600 /dev/null "$files$place"
  if [ -n "$token" ]; then
    run_into "$files$place" cat "$token"
  else
    run_into "$files$place" hatrack token create "$name" --class "$(fact class)" --replace || no_token
  fi
}

not_started() {
  fail "the installer did not start on $target" "correct the error of nixos-anywhere above; nothing was erased, but the machine may be restarting: look at its screen"
}

anywhere() {
  run nixos-anywhere "${anywhere_options[@]}" --store-paths "$disko_script" "$toplevel" "$@"
}

# Prints the node from the cluster. The founder is asked directly, because nobody else has access to its cluster yet.
ask() {
  if [ "$(fact founds)" = true ]; then
    ssh "${ssh_options[@]}" -o ConnectTimeout=10 "$installed" k3s kubectl get clusternodes.society.zeta.io "$name" "$@"
  else
    hatrack nodes "$name" "$@"
  fi
}

# Checks, before the disks are erased, that the cluster will answer whether the node is Ready.
judge_cluster() {
  if [ "$wait_seconds" = 0 ] || [ "$(fact founds)" = true ]; then return; fi
  if [ "$dry_run" = yes ]; then
    run hatrack nodes "$name" -o json
    return
  fi
  local status=0 server
  server=$(fact founderAddress)
  hatrack nodes "$name" -o json >/dev/null 2>"$work/answer" || status=$?
  [ "$status" = 2 ] || return 0
  cat "$work/answer" >&2
  fail "cannot ask the cluster whether $name is Ready" \
    "correct the error above${server:+ (get access from the founder: $(access_of "ssh root@$server" "$server") && export KUBECONFIG=\$PWD/kubeconfig)}, or install with --wait 0; $outcome"
}

# in_url ADDRESS
in_url() { case $1 in *:*) echo "[$1]" ;; *) echo "$1" ;; esac }

await_ready() {
  [ "$wait_seconds" -gt 0 ] || return 0
  if [ "$dry_run" = yes ]; then
    # shellcheck disable=SC2032 # the function is meant
    if [ "$(fact founds)" = true ]; then run ssh "${ssh_options[@]}" "$installed" k3s kubectl get clusternodes.society.zeta.io "$name"; fi
    return
  fi
  local deadline=$((SECONDS + wait_seconds)) node
  while [ $SECONDS -lt $deadline ]; do
    node=$(ask -o json 2>"$work/answer") || node='{}'
    if jq --exit-status '[., .items[]? | .status?.conditions[]? | select(.type == "Ready" and .status == "True")] | any' <<<"$node" >/dev/null; then
      ask
      [ "$(fact founds)" != true ] ||
        say "get access to the cluster: $(access_of "$(as_typed "$installed")" "${installed#*@}")"
      return
    fi
    sleep $((wait_seconds < 60 ? 1 : 5))
  done
  say "error: $name was installed, but is not Ready after $wait_seconds seconds"
  cat "$work/answer" >&2
  say "hint: $(first_failure)"
  exit 1
}

# With the installer's key in the TPM, any system on this machine can open the disks. The first boot replaces that key.
judge_keys() {
  [ "$(fact encrypted)" = true ] && [ "$wait_seconds" -gt 0 ] || return 0
  run ssh "${ssh_options[@]}" -o ConnectTimeout=10 "$installed" systemctl --quiet start hatrack-tpm-enroll.service ||
    say "warning: the disks of $name are not bound to PCR 7 of its TPM: see $(as_typed "$installed") journalctl --boot --unit hatrack-tpm-enroll"
}

# Prints the first step that failed on the new machine, and how to examine it.
first_failure() {
  local there=(ssh "${ssh_options[@]}" -o ConnectTimeout=10 "$installed") unit answer
  if ! "${there[@]}" true 2>"$work/answer"; then
    echo "it does not answer over ssh ($(tail -n 1 "$work/answer")): look at its screen"
    return
  fi
  for unit in k3s hatrack-agent; do
    # Not every machine has both.
    "${there[@]}" systemctl cat "$unit.service" >/dev/null 2>&1 || continue
    "${there[@]}" systemctl is-active --quiet "$unit.service" || {
      echo "$unit is not running there: see $(as_typed "$installed") journalctl --boot --unit $unit"
      return
    }
  done
  answer=$("${there[@]}" curl --silent http://127.0.0.1:9470/readyz) || answer="no answer"
  echo "its agent says: $answer; see $(as_typed "$installed") journalctl --boot --unit hatrack-agent"
}

# The report is made in the installer, whose kernel has all drivers.
report_from_the_installer() {
  local reason
  for reason in "$(node_that_runs)" "$(secure_boot_in_the_way)"; do
    [ -z "$reason" ] || refuse "cannot make a hardware report on $target" "$reason"
  done
  run nixos-anywhere "${anywhere_options[@]}" --flake "$flake#$name" --phases kexec "$target" || not_started
  be_in_the_installer
}

# A Raspberry Pi has no installer, so its report is made in the running system.
make_report() {
  [ -n "$host_folder" ] || fail "cannot write a report, because $flake is not a local folder" "name a local copy of the flake with --flake"
  look "$target"
  [ "$(fact install)" = sd-image ] || report_from_the_installer
  # The installation images of NixOS do not have nixos-facter.
  local report='command -v nixos-facter >/dev/null || exec nix --extra-experimental-features "nix-command flakes" run nixpkgs#nixos-facter; exec nixos-facter'
  if [ "$dry_run" = yes ]; then
    run ssh "${ssh_options[@]}" "$installed" "$report"
    return
  fi
  # shellcheck disable=SC2029 # it has nothing to expand
  ssh "${ssh_options[@]}" "$installed" "$report" >"$work/report" || fail "cannot make a hardware report on $installed" "$outcome"
  install -D -m 644 "$work/report" "$host_folder/facter.json"
  local next="install $name"
  [ "$(fact install)" != sd-image ] || next="switch $name to the new configuration"
  say "wrote $host_folder/facter.json: \`git add\` it, then $next"
  [ -z "$(seen_value mac)" ] ||
    say "for netboot and Wake-on-LAN, set: hatrack.host.macAddresses = [ $(seen_value mac | sed 's/.*/"&"/' | tr '\n' ' ')];"
  [ "$(fact report)" = true ] ||
    say "hint: $name does not use the report yet: add hardware.facter.reportPath = ./facter.json; to its configuration"
}

main() {
  # The user may have enabled these features only on the command line.
  export NIX_CONFIG=${NIX_CONFIG-}$'\n''extra-experimental-features = nix-command flakes'
  parse_arguments "$@"
  read_facts
  if [ "$(fact install)" = sd-image ] && [ "$report" = no ]; then
    explain_card
    return
  fi
  [ -n "$target" ] || fail "the address of the machine is missing" "run \`nix run .#install -- $name root@ADDRESS\`"
  prepare_ssh

  installed=root@${target#*@}
  if [ "$report" = yes ]; then
    make_report
    return
  fi
  step 1 "Checking $target"
  look "$target"
  judge "$target"
  show_disks
  warn_of_tpm

  judge_cluster
  collect_files
  judge_token

  step 2 "Building $name"
  build
  confirm
  collect_token

  step 3 "Starting the installer on $target"
  anywhere --phases kexec "$target" || not_started
  be_in_the_installer

  step 4 "Checking again from the installer"
  if [ "$dry_run" = no ]; then
    look "$installed"
    judge "$installed"
    judge_tpm "$installed"
  else
    print_look "$installed"
  fi

  step 5 "Erasing the disks and installing"
  # --copy-host-keys: the machine keeps the ssh host key that the user knows.
  [ -z "$(fact hostKey)$(fact tokenFile)" ] || extra+=(--extra-files "$files")
  anywhere --phases disko,install,reboot --copy-host-keys "${extra[@]}" "$installed" ||
    fail "$name was not installed" \
      "its disks may be erased: correct the error above, run \`umount -R /mnt\` in the installer, and install again. If the machine has restarted or lost its power, first start it from a NixOS installation image"
  use_port_after

  step 6 "Waiting until $name is Ready"
  await_ready
  judge_keys
}

[ "${BASH_SOURCE[0]}" != "$0" ] || main "$@"
