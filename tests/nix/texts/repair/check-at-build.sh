/nix/store/hatrack-keeper/bin/hatrack-keeper check policy --config /nix/store/ops.toml /nix/store/keeper.toml
cp /nix/store/ops.toml $out
