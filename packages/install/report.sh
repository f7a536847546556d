# The hardware report.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

# The report is made in the installer, whose kernel has all drivers.
report_from_the_installer() {
  local problems=()
  judge_restart "$target"
  refuse_problems "cannot make a hardware report on $target"
  start_installer --flake "$flake#$name"
}

fetch_report() {
  # The installation images of NixOS do not have nixos-facter.
  local report='command -v nixos-facter >/dev/null || exec nix --extra-experimental-features "nix-command flakes" run nixpkgs#nixos-facter; exec nixos-facter'
  if [ "$dry_run" = yes ]; then
    run_on_machine "$report"
    return
  fi
  on_machine "$report" >"$work/report" ||
    fail "cannot make a hardware report on $installed" "without nixos-facter, the machine needs the Internet to fetch it within $timeout_seconds seconds; $outcome"
  install -D -m 644 "$work/report" "$host_folder/facter.json"
}

# A Raspberry Pi has no installer, so its report is made in the running system.
make_report() {
  [ -n "$host_folder" ] || fail "cannot write a report, because $flake is not a local folder" "name a local copy of the flake with --flake"
  look "$target"
  [ "$(fact install)" = sd-image ] || report_from_the_installer
  fetch_report
  [ "$dry_run" = no ] || return 0
  local next="install $name"
  [ "$(fact install)" != sd-image ] || next="switch $name to the new configuration"
  say "wrote $host_folder/facter.json: \`git add\` it, then $next"
  [ -z "$(seen_value mac)" ] ||
    say "for netboot and Wake-on-LAN, set: hatrack.host.macAddresses = [ $(seen_value mac | sed 's/.*/"&"/' | tr '\n' ' ')];"
  [ "$(fact report)" = true ] ||
    say "hint: $name does not use the report yet: add hardware.facter.reportPath = ./facter.json; to its configuration"
}
