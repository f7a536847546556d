name: nix
on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
      - uses: cachix/install-nix-action@v31
      - run: nix flake check --print-build-logs

  scripts:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - uses: cachix/install-nix-action@v31
      - run: tests/nix/digest check
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring mmdebstrap
      # Mount namespaces need root, and its own Git has to be told whose repository this is. The job `test` builds the part `tests`.
      - run: |
          sudo git config --global --add safe.directory "$PWD"
          # shellcheck disable=SC2016 # the PATH of the shell is meant
          nix shell --inputs-from . .#hatrack nixpkgs#{age,jq,nixfmt,nixos-anywhere,nodejs,openssh,openssl,rsync,shellcheck,sops} \
            --command bash -c 'sudo env "PATH=$PATH" NO_SKIP=1 tests/nix/run scripts hosts stand-ins home outputs rebuilds repositories examples inputs'

  list:
    runs-on: ubuntu-24.04
    outputs:
      tests: ${{ steps.list.outputs.tests }}
    steps:
      - uses: actions/checkout@v5
      - uses: cachix/install-nix-action@v31
      - id: list
        shell: bash
        run: |
          nix eval --json .#legacyPackages --apply 'builtins.mapAttrs (_: outputs: builtins.attrNames outputs.tests)' |
            jq --raw-output '"tests=\([to_entries[] | {system: .key, name: .value[]}])"' >>"$GITHUB_OUTPUT"

  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.tests) }}
    runs-on: ${{ matrix.system == 'aarch64-linux' && 'ubuntu-24.04-arm' || 'ubuntu-24.04' }}
    steps:
      - uses: actions/checkout@v5
      # It opens /dev/kvm for the machines of the tests, where a runner has it.
      - uses: cachix/install-nix-action@v31
      - run: nix build --no-link --print-build-logs '.#tests.${{ matrix.name }}'
