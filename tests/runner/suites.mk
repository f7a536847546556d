# The suites of tests, and what each of them runs. tests/runner/run starts this file for the Makefile.

CHECK = lint unit sources
TEST = $(CHECK) packaged servers scripts
SLOW = released pods builds restore machines aarch64 nix boot ignored
SETUPS = setup-released setup-machines setup-aarch64 setup-nix setup-boot

.PHONY: check test test-all $(TEST) $(SLOW) suites compile setup $(SETUPS)
# Cargo, and what the tests compile, count the cores themselves.
unexport MAKEFLAGS MFLAGS
# With huge pages, rustc is a little faster. The servers of the control plane collect their garbage less often.
export MALLOC_CONF = thp:always
export GOGC = 300

# Runs a command, and counts its tests for the summary.
STEP = @tests/runner/step $@
AGAIN = @$(MAKE) --no-print-directory --keep-going --file tests/runner/suites.mk
# With `-p`, Cargo would select other features of the dependencies, and compile most of them again.
CARGO_TEST = cargo test --workspace --no-fail-fast

# The test targets that start no server. All others are the suite `servers`, except those with `test = false`.
UNIT = decisions discovery gatekeeper golden machines manifests notify nvidia ops reference rules simulation
SERVERS = $(filter-out $(UNIT),$(shell cargo metadata --no-deps --format-version 1 | \
	jq --raw-output '.packages[].targets[] | select(.test and .kind == ["test"]) | .name'))

# Kubernetes is downloaded where that is possible; `make test KUBEBUILDER_ASSETS=` builds the version of tests/support/control-plane instead.
ifeq ($(origin KUBEBUILDER_ASSETS),undefined)
servers pods builds restore machines aarch64 boot ignored: export KUBEBUILDER_ASSETS = $(shell tests/support/control-plane/download)
endif

check: $(CHECK)

# All is compiled before the suites run side by side, so that none waits for another's compiler.
test: setup lint packaged compile
	$(AGAIN) --jobs=3 --assume-old=setup servers unit scripts sources

test-all: test $(SLOW)

# With --examples, rustdoc selects the features that clippy did, and the dependencies are not checked a second time.
lint:
	$(STEP) cargo fmt --check
	$(STEP) cargo clippy --workspace --all-targets --keep-going -- -D warnings
	$(STEP) env RUSTDOCFLAGS=-Dwarnings cargo doc --workspace --no-deps --lib --bins --examples --quiet

unit:
	$(STEP) $(CARGO_TEST) --lib --bins $(addprefix --test ,$(UNIT)) -- --skip real_adb_server
	$(STEP) $(CARGO_TEST) --doc

sources:
	$(STEP) tests/promises
	$(STEP) tests/addresses
	$(STEP) tests/import-cycles
	$(STEP) tests/fixtures/record --check tests/fixtures/*.tree
	$(STEP) tests/nix/digest check
	$(STEP) tests/runner/test

packaged: setup
	$(STEP) tests/packaged
	$(STEP) tests/crate-count

servers: setup
	$(STEP) $(CARGO_TEST) $(addprefix --test ,$(SERVERS))
	$(STEP) $(CARGO_TEST) --test discovery real_adb_server

scripts: setup
	$(STEP) tests/nix/run scripts
	$(STEP) tests/logql/run
	$(STEP) mesh/tests/run
	$(STEP) tests/dependencies
	$(STEP) tests/install

released: setup-released
	$(STEP) tests/released/compile

pods: setup
	@tests/pods/setup >/dev/null
	$(STEP) $(CARGO_TEST) --test pods --test runs

builds: setup
	@tests/pods/setup >/dev/null
	@tests/pods/setup-builds >/dev/null
	$(STEP) $(CARGO_TEST) --test builds

restore: setup
	$(STEP) tests/nix/restore

machines: setup setup-machines
	$(STEP) $(CARGO_TEST) --test machine

aarch64: setup setup-aarch64
	$(STEP) tests/aarch64/run discovery
	$(STEP) tests/aarch64/run package
	$(STEP) tests/aarch64/run registration
	$(STEP) tests/aarch64/macos

nix: setup-nix
	$(STEP) tests/nix/run hosts home outputs rebuilds tests repositories examples inputs

boot: setup setup-boot
	$(STEP) tests/nix/boot/run

# An ignored test whose name begins with `subprocess_` is started by another test. `--tests` leaves out a target with `test = false`.
ignored: setup setup-machines
	$(STEP) $(CARGO_TEST) --tests -- --ignored --skip subprocess_
	$(STEP) $(CARGO_TEST) --test machine -- --ignored

compile: setup
	cargo test --workspace --no-run

setup:
	@tests/setup

$(SETUPS): setup-%:
	@tests/setup $*

suites:
	@echo $(TEST) $(SLOW)
