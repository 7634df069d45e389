# Clew. `make` alone lists the targets.
#
# Build results go to one directory outside the checkout, so that a fresh clone builds only what
# changed (see .ci/cargo). Set CARGO_TARGET_DIR to use another.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

export CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/clew
export CARGO_TARGET_DIR ?= $(CACHE)/target
# .ci/python leaves modules to be compiled when they are first imported, so the bytecode has to be kept.
export PYTHONPYCACHEPREFIX ?= $(CACHE)/pycache
unexport PYTHONDONTWRITEBYTECODE
VENV := $(CACHE)/venv
PYTHON := $(VENV)/bin/python
CLEW := $(CARGO_TARGET_DIR)/debug/clew
DATA_DIR ?= .clew
ARGS ?=

# Development and tests share one build, whose binaries can be told to fail and whose clock can be simulated.
DEV_BUILD := --locked --workspace --features clew/failpoints,clew-sim/simulation

# Runs a command, and adds its time to the report at the end of `make test`.
STEP := .ci/report.py step

.PHONY: help
help: ## List the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F ':.*## ' '{printf "  %-12s %s\n", $$1, $$2}'

.PHONY: run
run: build ## Start Clew on local disk (data in .clew, ARGS="--set key=value")
	$(CLEW) serve --data-dir $(DATA_DIR) $(ARGS)

NODES ?= 3

.PHONY: cluster
cluster: build ## Start a cluster of processes on this machine (data in .clew-cluster, NODES=3)
	.ci/cluster $(CLEW) .clew-cluster $(NODES) $(ARGS)

.PHONY: demo
demo: python ## Load an hour of a web shop with a release and incidents (ARGS="--seconds 60" sends live traces instead)
	$(PYTHON) loadtest/$(if $(filter --seconds% --rate% --grpc%,$(ARGS)),demo/shop.py,diagnose/demo.py) $(ARGS)

.PHONY: build
build: system ## Build the binary
	.ci/cargo build $(DEV_BUILD) --bin clew

.PHONY: release
release: system ## Build the optimised binary (slower build, faster program)
	.ci/cargo build --locked --release -p clew --bin clew

# The crate with the sources of RocksDB has a lock file of its own: libs/rocksdb-sys replaces it in Cargo.lock.
ROCKSDB_SOURCES := libs/rocksdb-sys/sources/Cargo.toml

.PHONY: fetch
fetch: ## Download all sources, so that `cargo build --offline` works
	cargo fetch --locked
	cargo fetch --locked --manifest-path $(ROCKSDB_SOURCES)

.PHONY: vendor
vendor: ## Copy all sources to vendor/, and print what to append to .cargo/config.toml to build from there
	@cargo vendor --locked --sync $(ROCKSDB_SOURCES)

PREFIX ?= $(HOME)/.local

.PHONY: install
install: release ## Copy the optimised binary to PREFIX/bin (~/.local/bin)
	mkdir -p $(PREFIX)/bin
	install -m 755 $(CARGO_TARGET_DIR)/release/clew $(PREFIX)/bin/clew

PACKAGE_PROFILE ?= release

.PHONY: package
package: test-system ## Build a Debian package, a tarball and an image in dist/
	packaging/build $(PACKAGE_PROFILE) $(CACHE)/package
	SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct 2>/dev/null || true) python3 packaging/package.py $(CACHE)/package dist

.PHONY: test
test: test-system ## Run the tests, and list what was skipped
	@.ci/report.py run $(MAKE) --no-print-directory $(BEFORE_TESTS) suites

.PHONY: test-long
test-long: test-system ## The same with the long tests, more load, new random cases, the oldest Rust, and 50 simulated seeds
	@THOROUGH=1 PROPTEST_RNG_SEED=$(SEED) .ci/report.py run $(MAKE) --no-print-directory suites msrv sim

# Installers use only one core, so they run in parallel with the build.
SUITE_PREREQUISITES = test-build python deploy-tools $(if $(THOROUGH),shop-programs)

# Most tests of the binary wait for it, so the suites run side by side, and so do their tests.
# Long tests send traffic in real time, and fall behind for good beside the other suites.
.PHONY: suites
suites: system
	@$(MAKE) --no-print-directory --jobs=2 --assume-old=system $(SUITE_PREREQUISITES)
	@$(if $(THOROUGH),,echo "Each suite prints its results when it ends.")
	@$(MAKE) --no-print-directory --jobs=$(if $(THOROUGH),1,3) --output-sync=target \
	  $(addprefix --assume-old=,$(SUITE_PREREQUISITES)) unit e2e deploy-test

# Cargo cannot use the job server of `make test`, and would warn about it for every crate.
.PHONY: unit
unit: test-build ## Run the tests of the crates, including simulations of a cluster, and of the web UI
	MAKEFLAGS= $(STEP) "Rust tests" .ci/rust-tests $(DEV_BUILD)
	MAKEFLAGS= $(STEP) doctests .ci/cargo test --locked -p clew-traceql --doc --quiet
	$(STEP) "web UI tests" .ci/web test

.PHONY: test-build
test-build: system
	MAKEFLAGS= RUSTC_WRAPPER="$(or $(RUSTC_WRAPPER),$(CURDIR)/.ci/rustc)" \
	  $(STEP) build .ci/cargo build $(DEV_BUILD) --bins --tests --timings

.PHONY: msrv
msrv: system ## Check that everything compiles with the oldest supported Rust
	$(STEP) "oldest Rust" .ci/msrv check $(DEV_BUILD) --all-targets --quiet

PYTEST = -m pytest -q --maxfail=20 -rfE $(if $(TEST_REPORT),--junit-xml $(TEST_REPORT)/$@.xml)

# The programs under test.
TESTED = CLEW_BINARY=$(CLEW) CLEW_LOADTEST=$(CARGO_TARGET_DIR)/debug/clew-loadtest

.PHONY: browser
browser: system
	@$(STEP) "install a browser" .ci/browser

.PHONY: e2e
e2e: test-system test-build python browser $(if $(THOROUGH),shop-programs) ## Test the binary with real clients, and with crashes
	$(TESTED) $(STEP) "end-to-end tests" $(PYTHON) $(PYTEST) -n 4 --dist loadgroup services/clew/tests/e2e $(ARGS)

DEPLOY_VENV := $(CACHE)/venv-deploy
DEPLOY_TOOLS := $(CACHE)/prometheus

.PHONY: shop shop-programs
shop: python shop-programs ## Run a real shop with real faults against a local Clew (ARGS="healthy:600 dropped-index:180")
	$(PYTHON) loadtest/shop/recorder.py $(ARGS)

shop-programs: collector
	@$(STEP) "install the shop" .ci/shop

.PHONY: collector
collector: ## Build the OpenTelemetry Collector for the long tests (needs Go)
	@$(STEP) "build the collector" .ci/collector

.PHONY: deploy-tools
deploy-tools: system $(if $(THOROUGH),collector)
	@$(STEP) "install deployment clients" .ci/python $(DEPLOY_VENV) services/clew/tests/deploy/requirements.txt
	@$(STEP) "install Prometheus" .ci/prometheus $(DEPLOY_TOOLS)
	@$(STEP) "install Kubernetes" .ci/kubernetes $(CACHE)/kubernetes

.PHONY: deploy-test
deploy-test: test-system test-build deploy-tools ## Test the chart, the image, dashboards, alerts and docs
	PATH="$$PATH:$(DEPLOY_TOOLS)/usr/bin:$(CACHE)/kubernetes/bin" $(TESTED) $(STEP) "deployment tests" \
	  $(DEPLOY_VENV)/bin/python $(PYTEST) -n 2 --dist loadfile services/clew/tests/deploy $(ARGS)

KUBE_TEST = PYTHONPATH=services/clew/tests $(TESTED) $(1) -m kube --tools $(CACHE)/kubernetes $(ARGS)

.PHONY: kube-test kube-check
kube-test: kube-check test-build deploy-tools ## Test the chart under load on a real Kubernetes (needs root, ARGS="-k drain")
	$(call KUBE_TEST,$(DEPLOY_VENV)/bin/python)

# Refuses an unsupported machine before the build, not after it.
kube-check: test-system
	@$(call KUBE_TEST,python3) --check

.PHONY: web
web: ## Build the web UI after a change in services/web (needs Node)
	.ci/web build

.PHONY: screenshots
screenshots: build python browser ## Take the README's screenshots from the data of the demo
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/e2e/screenshots.py

.PHONY: generate
generate: test-system build ## Write the generated files: API types and schemas; version, schema and README of the chart, alerts, dashboards, configuration page
	@.ci/python $(DEPLOY_VENV) services/clew/tests/deploy/requirements.txt
	$(DEPLOY_VENV)/bin/python packaging/metadata.py
	CLEW_GENERATE=1 .ci/cargo test --locked --quiet -p clew-api generate::
	CLEW_UPDATE_GOLDEN=1 .ci/cargo test $(DEV_BUILD) --quiet --bin clew the_golden_file_has_every_route
	$(DEPLOY_VENV)/bin/python docs/reference.py $(CLEW)
	$(DEPLOY_VENV)/bin/python helm/generate.py
	$(DEPLOY_VENV)/bin/python helm/monitoring/rules.py
	$(DEPLOY_VENV)/bin/python helm/monitoring/dashboards.py

.PHONY: loadtest
loadtest: build ## Load a new local server and check every response (ARGS="--traces 50000")
	.ci/cargo build $(DEV_BUILD) --bin clew-loadtest
	loadtest/local $(CARGO_TARGET_DIR)/debug $(ARGS)

# The optimised build takes long the first time; BENCH_PROFILE=dev is for a look at ratios.
BENCH_PROFILE ?= release
BENCH_PROGRAMS = $(CARGO_TARGET_DIR)/$(if $(filter dev,$(BENCH_PROFILE)),debug,$(BENCH_PROFILE))
# The whole workspace would turn failpoints on, which a release does not have.
BENCH_PACKAGES = $(if $(filter dev,$(BENCH_PROFILE)),$(DEV_BUILD),--locked -p clew -p clew-loadtest)

.PHONY: bench-build
bench-build: system
	.ci/cargo build --profile $(BENCH_PROFILE) $(BENCH_PACKAGES) --bin clew --bin clew-loadtest

# ClickHouse is large, so it is only installed when ARGS asks for it.
CLICKHOUSE_VENV := $(CACHE)/venv-clickhouse
WITH_CLICKHOUSE = $(filter --clickhouse,$(ARGS))

.PHONY: bench
bench: bench-build ## Measure the cost of ingest, storage and queries (ARGS="--json FILE --traces 5000")
	$(if $(WITH_CLICKHOUSE),.ci/python $(CLICKHOUSE_VENV) loadtest/clickhouse/requirements.txt)
	loadtest/pinned $(BENCH_PROGRAMS) bench --label $(shell git rev-parse --short HEAD) \
	  $(if $(WITH_CLICKHOUSE),--python $(CLICKHOUSE_VENV)/bin/python) $(ARGS)

MINUTES ?= 10

.PHONY: soak
soak: bench-build ## Load a server, kill it in between, and check everything (MINUTES=10)
	$(BENCH_PROGRAMS)/clew-loadtest soak --duration $(MINUTES)m $(ARGS)

# The programs of the next five targets. Naming both skips the build.
SERVER ?= $(BENCH_PROGRAMS)/clew
LOADTEST ?= $(BENCH_PROGRAMS)/clew-loadtest
PRODUCTION_BUILD = $(if $(filter file,$(origin SERVER) $(origin LOADTEST)),bench-build)

.PHONY: soak-production
soak-production: MINUTES = 20
soak-production: RATE = 2000
soak-production: $(PRODUCTION_BUILD) ## Send production traffic to three nodes, kill two, add shards, and check all counts (MINUTES=20 RATE=2000)
	$(LOADTEST) soak --profile production --server $(SERVER) --nodes 3 --add-shards 2 --duration $(MINUTES)m --rate $(RATE) $(ARGS)

.PHONY: bench-production
bench-production: RATE = 10000
bench-production: BASELINE_RATE = 2500
bench-production: $(PRODUCTION_BUILD) ## Compare the cost of dashboards and SLOs at two rates (MINUTES=10 RATE=10000 BASELINE_RATE=2500)
	$(LOADTEST) scaling --server $(SERVER) --minutes $(MINUTES) --rate $(RATE) --baseline-rate $(BASELINE_RATE) $(ARGS)

.PHONY: bench-cost
bench-cost: $(PRODUCTION_BUILD) python ## Measure what a span of production traffic costs (ARGS="--nodes 3 --live")
	CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) $(PYTHON) services/clew/tests/e2e/span_cost.py $(ARGS)

.PHONY: bench-watch
bench-watch: $(PRODUCTION_BUILD) python ## Compare the CPU time of watching for incidents with that of ingest (ARGS="--rate 2500")
	CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) $(VENV)/bin/python services/clew/tests/e2e/watch_cost.py $(ARGS)

.PHONY: incident-drill
incident-drill: SERVICES = 1000
incident-drill: RATE = 2000
incident-drill: BACKFILL_SECONDS = 360
incident-drill: $(PRODUCTION_BUILD) deploy-tools ## Time an incident from its fault to Alertmanager, through a failover (SERVICES=1000 RATE=2000)
	PATH="$$PATH:$(DEPLOY_TOOLS)/usr/bin" CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) THOROUGH=1 \
	  DRILL_SERVICES=$(SERVICES) DRILL_RATE=$(RATE) DRILL_BACKFILL_SECONDS=$(BACKFILL_SECONDS) \
	  $(DEPLOY_VENV)/bin/python $(PYTEST) -s services/clew/tests/deploy/test_incident_drill.py

.PHONY: overload
overload: bench-build ## Send a server twice as much as it can handle, and check what it acknowledged
	loadtest/pinned $(BENCH_PROGRAMS) overload $(ARGS)

.PHONY: fleet
fleet: bench-build ## Check metrics, the service map and SLOs with 2,000 services (ARGS="--services 300")
	$(BENCH_PROGRAMS)/clew-loadtest fleet run $(ARGS)

.PHONY: incidents
incidents: bench-build python ## Score diagnoses of simulated incidents, with ten seeds and with 1,000 services
	$(PYTHON) loadtest/diagnose/incidents.py --binary $(BENCH_PROGRAMS)/clew --seeds 10 $(ARGS)
	$(PYTHON) loadtest/diagnose/incidents.py --binary $(BENCH_PROGRAMS)/clew --seeds 1 --services 1000 $(ARGS)

.PHONY: bench-compare
bench-compare: bench-build ## Compare the cost of two commits (A=main B=HEAD)
	loadtest/bench-compare $(BENCH_PROGRAMS) $(BENCH_PROFILE) $(A) $(B) $(ARGS)

.PHONY: bench-weeks
bench-weeks: system ## Count reads and round trips with the blocks of 96 shards and 14 days
	.ci/cargo test --locked -p clew-sim --features simulation --profile $(BENCH_PROFILE) --test it two_weeks -- --ignored --nocapture

.PHONY: bench-pieces
bench-pieces: system ## Measure parts of ingest and search (ARGS="block" for some)
	.ci/cargo bench --locked --workspace --profile $(BENCH_PROFILE) --bench pieces -- $(ARGS)

SEED ?= $(shell date +%s)

.PHONY: chaos
chaos: test-build python ## Cause faults in a cluster under load, and check its data (SEED=7 MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/e2e/chaos.py --seed $(SEED) --minutes $(MINUTES)

.PHONY: soak-compaction
soak-compaction: test-build python ## Kill compactors at every step while spans arrive, expire and are deleted (MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/e2e/soak_life.py --minutes $(MINUTES)

.PHONY: upgrade-test
upgrade-test: test-build python ## Upgrade a cluster of another release node by node (RELEASED=path/to/clew)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/e2e/rolling_upgrade.py --released "$(RELEASED)"

SEEDS ?= 50
JOBS ?= $(shell nproc)
SIM = .ci/cargo run --locked --quiet --profile sim -p clew-sim --features simulation --

.PHONY: sim
sim: system ## Simulate a cluster with many seeds (SEEDS=50), or show one run (SEED=7)
	$(SIM) $(if $(filter command,$(firstword $(origin SEED))),--seed $(SEED),--seeds $(SEEDS) --jobs $(JOBS)) $(ARGS)

FUZZ_SECONDS ?= 20

.PHONY: fuzz
fuzz: system ## Fuzz every parser for a while (FUZZ_SECONDS=20), or some of them (ARGS="yaml promql")
	fuzz/run $(CACHE)/target-fuzz $(FUZZ_SECONDS) $(ARGS)

.PHONY: verify
verify: system ## Check format, lints, layering and licences, without changing anything
	$(STEP) rustfmt cargo fmt --all --check
	$(STEP) clippy .ci/cargo clippy $(DEV_BUILD) --all-targets --quiet -- -D warnings
	$(STEP) cargo-deny .ci/conda cargo-deny=0.19 --locked --log-level error check licenses bans sources
	$(STEP) actionlint .ci/conda actionlint=1.7 .github/workflows/*
	$(STEP) "Ruff and mypy" .ci/lint-python $(CACHE)/venv-lint
	$(STEP) "web UI checks" .ci/web check
	CI= $(STEP) "Go and Java" .ci/shop --lint

.PHONY: fix
fix: system ## Format the code, and apply automatic fixes
	.ci/cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged --quiet
	cargo fmt --all

.PHONY: system
system: ## Install missing system packages (Debian)
	@.ci/system

# Tests and packages need a newer Python than the build.
.PHONY: test-system
test-system: system
	@.ci/system 3.11

.PHONY: python
python: system
	@$(STEP) "install clients" .ci/python $(VENV) services/clew/tests/e2e/requirements.txt
	@$(STEP) "install legacy clients" .ci/python $(CACHE)/venv-legacy services/clew/tests/e2e/requirements-legacy.txt

.PHONY: clean
clean: ## Remove build results, and the data in .clew
	rm -rf .clew
	@# The environment can name any directory, so remove only one that cargo created.
	if grep -qs 'created by cargo' "$$CARGO_TARGET_DIR/CACHEDIR.TAG"; then rm -rf "$$CARGO_TARGET_DIR"; fi
