# Whether this computer can build a host of another architecture.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# require_builder ATTRIBUTE-OF-SYSTEM.BUILD
require_builder() {
  local system settings
  system=$(fact system)
  [ "$system" != "$(uname -m)-linux" ] || return 0
  settings=$(nix config show) || fail "cannot read the settings of Nix" "correct the error above; $outcome"
  if has_remote_builder || [ "$(setting system)" = "$system" ]; then return; fi
  local problem="Nix has neither it in extra-platforms nor a remote builder for it"
  if [[ " $(setting extra-platforms) " = *" $system "* ]]; then
    if has_emulator; then return; fi
    problem="Nix has it in extra-platforms, but no emulator is registered for it"
  fi
  is_built "$1" || fail "this computer cannot build $name, which is $system: $problem" \
    "on NixOS, set boot.binfmt.emulatedSystems = [ \"$system\" ]. On Debian or Ubuntu, install qemu-user-static, add \`extra-platforms = $system\` to /etc/nix/nix.conf, and restart nix-daemon. Or add a machine of this system to \`builders\` there; $outcome"
}

setting() { sed -n "s/^$1 = //p" <<<"$settings"; }

# A builder is a URL, its systems and further fields. `@FILE` stands for the builders in that file.
has_remote_builder() {
  local builder
  while read -r builder; do
    case $builder in @*) cat "${builder#@}" 2>/dev/null || true ;; *) echo "$builder" ;; esac
    echo
  done < <(setting builders | tr ';' '\n') | sed 's/#.*//' | tr ';' '\n' |
    awk -v wanted="$system" 'index("," $2 ",", "," wanted ",") { found = 1 } END { exit !found }'
}

# A handler's magic ends with the type and the machine of an ELF header. A container may have handlers without showing them.
has_emulator() {
  local handlers=/proc/sys/fs/binfmt_misc machine handler
  [ -e $handlers/status ] || return 0
  case $system in aarch64-linux) machine=b700 ;; x86_64-linux) machine=3e00 ;; *) return 0 ;; esac
  for handler in "$handlers"/*; do
    if grep -qsx enabled "$handler" && grep -qs "^magic 7f454c46.*0200$machine\$" "$handler"; then return; fi
  done
  return 1
}

# The store or a cache may have everything.
is_built() {
  local plan
  say "Checking whether $name is built already"
  plan=$(PATH=$user_path nix build --dry-run --json --no-link "$flake#nixosConfigurations.$name.config.system.build.$1" 2>&1) &&
    [[ $plan = *'"drvPath"'* && $plan != *'will be built'* ]]
}
