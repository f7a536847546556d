# The instructions for a host that starts from an SD card.
# shellcheck shell=bash disable=SC2034,SC2154 # the parts of install.sh share their variables

explain_card() {
  require_builder sdImage
  cat <<CARD
$name is installed from an SD card. Write it with:

  nix build $flake#nixosConfigurations.$name.config.system.build.sdImage
  zstd --decompress --stdout result/sd-image/*.img.zst | sudo dd of=/dev/disk/by-id/YOUR-CARD bs=4M conv=fsync status=progress

The first build compiles the kernel of the board and hatrack, which takes hours under emulation.
Insert the card and switch the Pi on.
CARD
  local place reader address
  address=$(fact address)
  place=$(fact hostKey)
  # For a remote flake, print the path in a local copy.
  : "${host_folder:=hosts/$name}"
  find_host_key
  reader=$(printf '%q ' "${key_reader[@]}")
  [ -z "$place" ] || cat <<CARD

The card contains no secrets. After the first boot, copy the key that decrypts them to the Pi, and restart it:

  key=\$(${reader% }) && ssh root@${address:-ADDRESS} \\
    'install -D -m 400 /dev/stdin $place && systemctl reboot' <<<"\$key"
CARD
  place=$(fact tokenFile)
  [ -z "$place" ] || cat <<CARD

The Pi enrolls with a token. Copy it there once the Pi answers:

  token=\$(hatrack token create $name --class $(fact class)) && ssh root@${address:-ADDRESS} \\
    'install -D -m 600 /dev/stdin $place && systemctl restart hatrack-agent' <<<"\$token"
CARD
  printf '\n%s\n' "Then \`hatrack nodes $name\` shows the Pi, once it has registered."
}
