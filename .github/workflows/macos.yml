# Builds the command line on a Mac, and runs it on a cluster in a folder. The suite `aarch64` has the lints for macOS.
name: macos
on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"

defaults:
  run:
    # With pipefail.
    shell: bash

jobs:
  cli:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: rustup default 1.95
      - run: cargo build --locked --package hatrack --package hatrack-lend
      - run: echo "$PWD/target/debug" >>"$GITHUB_PATH"
      - run: hatrack-lend key sender | grep '^U'
      - name: Refuse to discover the Mac
        run: |
          for command in discover try register; do
            if said=$(hatrack "$command" 2>&1); then exit 1; fi
            grep 'needs Linux' <<<"$said"
          done
      - name: Discover a fixture
        run: |
          tests/fixtures/record --expand tests/fixtures/phones-20.tree "$RUNNER_TEMP/phones"
          hatrack discover --root "$RUNNER_TEMP/phones" -o name | grep phone-r5ct30abc1d
          hatrack try --root "$RUNNER_TEMP/phones" | grep '20 phones'
      - name: Watch a folder, and wear a hat
        run: |
          export HATRACK_CLUSTER=$RUNNER_TEMP/cluster
          hatrack init --cluster "$HATRACK_CLUSTER"
          hatrack register --root "$RUNNER_TEMP/phones"
          hatrack nodes --watch >"$RUNNER_TEMP/watched" &
          trap 'kill $!' EXIT
          until grep phones-1 "$RUNNER_TEMP/watched"; do sleep 1; done
          tests/fixtures/record --expand tests/fixtures/pi5-ai-hat-plus.tree "$RUNNER_TEMP/pi"
          hatrack register --root "$RUNNER_TEMP/pi" --name pi-2
          until grep pi-2 "$RUNNER_TEMP/watched"; do sleep 1; done
          hatrack wear observer --as-service-account default/ada -- echo worn | grep worn
          hatrack hats | grep observer
        timeout-minutes: 5
