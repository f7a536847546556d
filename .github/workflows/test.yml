# `make test` and the slow suites. The suite `nix` is the workflow of that name.
name: test
on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"

jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        suite: [test, released, pods, builds, restore, machines, aarch64, ignored, debian]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.95-bookworm
      # Tests make namespaces, cgroups and loop devices, and signal their own processes. A kubelet needs the root of the cgroups.
      options: --privileged --init --volume /dev:/dev ${{ (matrix.suite == 'pods' || matrix.suite == 'builds') && '--cgroupns host' || '' }}
    steps:
      - uses: actions/checkout@v5
        with:
          # `released` compiles the programs of earlier commits.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: matrix.suite == 'builds'
        uses: actions/setup-go@v6
        with:
          go-version-file: tests/support/control-plane/go.mod
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup component add clippy rustfmt
      - run: make ${{ matrix.suite }}
        env:
          NO_SKIP: ${{ matrix.suite != 'test' && '1' || '' }}

  boot:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      # It also opens /dev/kvm.
      - uses: cachix/install-nix-action@v31
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/support/control-plane/go.mod
      - run: rustup default 1.95
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - name: Put the inputs of flake.lock into folders
        shell: bash
        run: |
          mkdir "$RUNNER_TEMP/inputs"
          nix flake archive --json | jq --raw-output '.inputs | to_entries[] | "\(.key) \(.value.path)"' | while read -r name path; do
            cp --recursive "$path" "$RUNNER_TEMP/inputs/$name"
          done
          anywhere=$(nix build --no-link --print-out-paths --inputs-from . nixpkgs#nixos-anywhere.src)
          printf '%s\n' "NIXPKGS=$RUNNER_TEMP/inputs/nixpkgs" "HATRACK_INPUTS=$RUNNER_TEMP/inputs" \
            "NIXOS_ANYWHERE=$anywhere/src/nixos-anywhere.sh" HATRACK_ACCELERATOR=kvm >>"$GITHUB_ENV"
      - run: |
          sudo --preserve-env git config --global --add safe.directory "$PWD"
          sudo --preserve-env env "PATH=$PATH" make boot
