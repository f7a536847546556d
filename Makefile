# The commands that everybody shares. `make test` is what continuous integration runs.

.PHONY: try test crates machines scripts bench pictures package lint setup rust go
.DEFAULT_GOAL := try
# Cargo, and what the tests compile, count the cores themselves.
unexport MAKEFLAGS MFLAGS

# Discovers this machine, registers it in a folder and shows the result: no cluster needed.
try: rust
	cargo run --package hatrack -- try
	@command -v hatrack >/dev/null || echo "\`hatrack\` is $${CARGO_TARGET_DIR:-target}/debug/hatrack here; \`cargo install --locked --path cli\` puts it on your PATH"

# Every test: formatting, lints, documentation, an installation from git, then side by side the tests of all crates against a real control
# plane, those in virtual machines, and the scripts. All is compiled before: none waits for another's compiler.
test: rust go setup lint
	tests/install
	cargo test --workspace --no-run
	cargo test --workspace --no-run --test machine
	$(MAKE) --jobs=3 --keep-going machines crates scripts

# With huge pages, rustc is a little faster.
test: export MALLOC_CONF = thp:always

# The servers of the control plane collect their garbage less often.
crates machines: export GOGC = 300

# Kubernetes is downloaded where that is possible; `make test KUBEBUILDER_ASSETS=` builds the version of tests/control-plane instead.
ifneq ($(filter test crates machines,$(MAKECMDGOALS)),)
ifeq ($(origin KUBEBUILDER_ASSETS),undefined)
export KUBEBUILDER_ASSETS := $(shell tests/control-plane/download)
endif
endif

crates: rust go setup
	cargo test --workspace --no-fail-fast

machines: rust go setup
	cargo test --workspace --test machine

# What is tested from outside: the docs' promises, addresses, imports, the dependencies, the fixtures and the flake.
scripts: rust setup
	tests/promises
	tests/addresses
	tests/import-cycles
	tests/dependencies
	tests/fixtures/record --check tests/fixtures/*.tree
	tests/nix/run

# What hatrack costs, beside its targets. Root is needed for uevents. TOPICS=--help lists what can be measured alone.
# The agent is built alone, as the flake builds it: the features that other programs select would add to its size.
bench: rust go setup
	cargo build --profile packaged $(addprefix --package hatrack-,operator fleet keeper bench) --package hatrack
	cargo build --profile packaged --package hatrack-agent
	ulimit -n "$$(ulimit -Hn)" && built="$${CARGO_TARGET_DIR:-target}/packaged" && \
	HATRACK_AGENT="$$built/hatrack-agent" HATRACK_OPERATOR="$$built/hatrack-operator" HATRACK_FLEET="$$built/hatrack-fleet" \
	HATRACK_KEEPER="$$built/hatrack-keeper" HATRACK_CLI="$$built/hatrack" "$$built/hatrack-bench" $(TOPICS)

# The pictures of docs/pictures.md.
pictures: rust
	HATRACK_RECORD=1 cargo test --workspace --bin hatrack --test golden the_manual_shows_the

# The Debian package of agent and command line.
package: rust
	@command -v dh >/dev/null || { echo "debhelper is missing: apt install debhelper" >&2; exit 1; }
	cargo build --locked --profile packaged --package hatrack --package hatrack-agent
	packages/debian/build "$${CARGO_TARGET_DIR:-target}/packaged" "$${CARGO_TARGET_DIR:-target}"

# With --examples, rustdoc selects the features that clippy did, and the dependencies are not checked a second time.
lint: rust
	cargo fmt --check
	cargo clippy --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --lib --bins --examples --quiet

# What the tests start beside Rust and Go.
setup:
	@tests/setup

rust:
	@command -v cargo >/dev/null || { echo "Rust is missing: install 1.95 or newer with rustup (https://rustup.rs)" >&2; exit 1; }

# Go builds the control plane that the tests run against, once, unless it was downloaded.
go:
	@command -v go >/dev/null || [ -n "$$KUBEBUILDER_ASSETS" ] || { \
		echo "Go is missing: install 1.26 or newer (https://go.dev/dl), or set KUBEBUILDER_ASSETS" >&2; exit 1; }
