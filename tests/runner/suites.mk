# The suites of tests, and what each of them runs. tests/runner/run starts this file for the Makefile.

CHECK = lint unit sources
TEST = $(CHECK) packaged servers scripts
SLOW = released pods builds restore machines aarch64 nix boot ignored debian
PARTS := $(shell sed '/^[a-z]/!d; s/ .*//' tests/runner/parts)
parts_of = $(filter $(addsuffix -%,$1),$(PARTS))
SETUPS = setup-released setup-machines setup-aarch64 setup-nix setup-boot

.PHONY: check test test-all $(TEST) $(SLOW) $(PARTS) suites parts compile setup setup-pods setup-builds $(SETUPS)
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
UNIT = bench decisions discovery gatekeeper golden machines manifests notify nvidia ops reference rules simulation
SERVERS = $(filter-out $(UNIT),$(shell cargo metadata --no-deps --format-version 1 | \
	jq --raw-output '.packages[].targets[] | select(.test and .kind == ["test"]) | .name'))

# Kubernetes is downloaded where that is possible; `make test KUBEBUILDER_ASSETS=` builds the version of tests/support/control-plane instead.
ifeq ($(origin KUBEBUILDER_ASSETS),undefined)
servers restore $(call parts_of,pods builds machines aarch64 boot ignored): export KUBEBUILDER_ASSETS = $(shell tests/support/control-plane/download)
endif

check: $(CHECK)

# All is compiled before the suites run side by side, so that none waits for another's compiler. `servers` is the longest and often
# waits, so the others run beside it one after another.
test: setup lint packaged compile
	$(AGAIN) --jobs=2 --assume-old=setup servers scripts unit sources

test-all: test $(SLOW)

# --all-targets leaves out the slow tests, which have `test = false`.
# With --examples, rustdoc selects the features that clippy did, and the dependencies are not checked a second time.
lint:
	$(STEP) cargo fmt --check
	$(STEP) cargo clippy --workspace --all-targets --keep-going -- -D warnings
	$(STEP) cargo clippy --workspace --test '*' --keep-going -- -D warnings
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
	$(STEP) tests/version
	$(STEP) tests/version-test
	$(STEP) tests/runner/test
	$(STEP) tests/runner/test-parts

packaged: setup
	$(STEP) tests/packaged
	$(STEP) tests/crate-count

servers: setup
	$(STEP) $(CARGO_TEST) $(addprefix --test ,$(SERVERS))
	$(STEP) $(CARGO_TEST) --test discovery real_adb_server

scripts: setup
	$(STEP) tests/nix/run scripts
	$(STEP) tests/logql/run
	$(STEP) tests/web-assets.sh
	$(STEP) mesh/tests/run
	$(STEP) tests/dependencies
	$(STEP) docs/book/run
	$(STEP) tests/install

released: setup-released
	$(STEP) tests/released/compile

restore: setup
	$(STEP) tests/nix/restore

debian: setup
	$(STEP) tests/debian/run

# The other slow suites consist of parts. Where parts select tests by name, one has all that are left, so that no new test is forgotten.
$(foreach suite,$(SLOW),$(eval $(suite): $(call parts_of,$(suite))))

pods-operator: setup-pods
	$(STEP) $(CARGO_TEST) --test pods

pods-runs: setup-pods
	$(STEP) $(CARGO_TEST) --test runs

pods-batch: setup-pods
	$(STEP) $(CARGO_TEST) --test batch

builds-usage: setup-builds
	$(STEP) $(CARGO_TEST) --test builds -- usage::

builds-faults: setup-builds
	$(STEP) $(CARGO_TEST) --test builds -- --skip usage::

machines-disks = disks:: mirror:: preflight:: replacement:: tpm::
machines-fleet = netboot:: repair:: trial::
machines-lending = lending:: lent:: peers:: tunnel::
machines-agent = $(addprefix --skip ,$(machines-disks) $(machines-fleet) $(machines-lending))
$(call parts_of,machines): setup setup-machines
	$(STEP) $(CARGO_TEST) --test machine -- $($@)

aarch64-discovery: setup setup-aarch64
	$(STEP) tests/aarch64/run discovery

aarch64-programs: setup setup-aarch64
	$(STEP) tests/aarch64/run package
	$(STEP) tests/aarch64/run registration

aarch64-macos: setup
	$(STEP) tests/aarch64/macos

nix-hosts = hosts stand-ins home
nix-outputs = outputs rebuilds
nix-tests = tests
nix-repositories = repositories
nix-manual = examples inputs evaluation-features
$(call parts_of,nix): setup-nix
	$(STEP) tests/nix/run $($@)

$(call parts_of,boot): boot-%: setup setup-boot
	$(STEP) tests/nix/boot/run $*

# An ignored test whose name begins with `subprocess_` is started by another test. `--tests` leaves out a target with `test = false`.
ignored-kills: setup
	$(STEP) $(CARGO_TEST) --tests -- --ignored --skip subprocess_ --skip radicle:: --skip phones:: --skip rack::

ignored-rack: setup
	$(STEP) $(CARGO_TEST) --tests -- --ignored rack::

ignored-radicle: setup
	$(STEP) $(CARGO_TEST) --test keeper -- --ignored radicle::

ignored-phones: setup
	$(STEP) tests/phones/run

ignored-trial: setup setup-machines
	$(STEP) $(CARGO_TEST) --test machine -- --ignored

compile: setup
	cargo test --workspace --no-run

setup:
	@tests/setup

setup-pods: setup
	@tests/pods/setup >/dev/null

setup-builds: setup-pods
	@tests/pods/setup-builds >/dev/null

$(SETUPS): setup-%:
	@tests/setup $*

suites:
	@echo $(TEST) $(SLOW)

parts:
	@echo $(PARTS)
