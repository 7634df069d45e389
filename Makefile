# Clew. `make` alone lists the targets that are described after ##, and `make help-dev` those after ###.

SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# Tools that tests install are kept here, for all checkouts.
export CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/clew
export CARGO_TARGET_DIR ?= $(CURDIR)/target
# .ci/python leaves modules to be compiled when they are first imported, so the bytecode has to be kept.
export PYTHONPYCACHEPREFIX ?= $(CACHE)/pycache
unexport PYTHONDONTWRITEBYTECODE
VENV := $(CACHE)/venv
PYTHON := $(VENV)/bin/python
CLEW := $(CARGO_TARGET_DIR)/debug/clew
DATA_DIR ?= .clew
ARGS ?=

# Development and tests share one build, which is also that of plain `cargo run` and `cargo test`.
DEV_BUILD := --locked --workspace

# Runs a command, and adds its time to the report at the end of `make test`.
STEP := .ci/report.py step
# Makes some targets, and prints that report.
REPORT = .ci/report.py run $(MAKE) --no-print-directory

# Lists the targets of the files $(2) whose description follows the mark $(1).
LIST_TARGETS = grep -hE '^[a-z0-9-]+:[^\#]* $(1) ' $(2) | awk -F ':.* $(1) ' '{printf "  %-20s %s\n", $$1, $$2}'

.PHONY: help
help:
	@$(call LIST_TARGETS,##,Makefile)

.PHONY: run
run: build ## Start Clew on local disk (data in .clew, ARGS="--set key=value")
	$(CLEW) serve --data-dir $(DATA_DIR) $(ARGS)

NODES ?= 3

.PHONY: cluster
cluster: build curl ## Start a cluster of processes on this machine (data in .clew-cluster, NODES=3)
	.ci/cluster $(CLEW) .clew-cluster $(NODES) $(ARGS)

.PHONY: demo
demo: build ## Run a simulated web shop with incidents, on a server of its own
	$(CLEW) demo $(ARGS)

.PHONY: sdk-demo
sdk-demo: python ### Send live traces to a running server with the OpenTelemetry SDK (ARGS="--seconds 60")
	$(PYTHON) loadtest/demo/shop.py $(ARGS)

.PHONY: build
build: system ### Build clew and clew-loadtest, and link them into bin/
	cargo build $(DEV_BUILD) --bin clew --bin clew-loadtest --timings
	@mkdir -p bin && ln -sf $(abspath $(CLEW) $(CLEW)-loadtest) bin/

.PHONY: release
release: system ### Build the optimised binary (slower build, faster program)
	cargo build --locked --release -p clew --bin clew

# The crate with the sources of RocksDB has a lock file of its own: libs/store/rocksdb-sys replaces it in Cargo.lock.
ROCKSDB_SOURCES := libs/store/rocksdb-sys/sources/Cargo.toml

.PHONY: fetch
fetch: ### Download all sources, so that `cargo build --offline` works
	cargo fetch --locked
	cargo fetch --locked --manifest-path $(ROCKSDB_SOURCES)

.PHONY: vendor
vendor: ### Copy all sources to vendor/, and print what to append to .cargo/config.toml to build from there
	@cargo vendor --locked --sync $(ROCKSDB_SOURCES)

PREFIX ?= $(HOME)/.local

.PHONY: install
install: release ## Build an optimised binary, and copy it to PREFIX/bin (~/.local/bin)
	mkdir -p $(PREFIX)/bin
	install -m 755 $(CARGO_TARGET_DIR)/release/clew $(PREFIX)/bin/clew

PACKAGE_PROFILE ?= release-lto

.PHONY: package
package: test-system ### Build a Debian package, a tarball and an image in dist/
	packaging/build $(PACKAGE_PROFILE) $(CACHE)/package
	SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct 2>/dev/null || true) python3 packaging/package.py $(CACHE)/package dist

.PHONY: test
test: test-system ## Run the Rust tests, and test the binary as one node and as a cluster
	@$(REPORT) suites PREPARE="test-build python" SUITES="rust-tests e2e-core"

.PHONY: test-rest
test-rest: test-system ### Run what `make test-all` adds to `make test`
	@$(REPORT) suites PREPARE="test-build $(E2E_TOOLS) deploy-tools" SUITES="e2e-rest deploy-test web-tests"

.PHONY: test-all
test-all: test-system ## Run `make test`, and test every feature, with a browser, Kubernetes, Prometheus and legacy clients
	@$(REPORT) test test-rest

# Runs the targets PREPARE, and then SUITES. Installers use only one core, so they run in parallel with the build.
# Most tests of the binary wait for it, so the suites run side by side, and so do their tests.
.PHONY: suites
suites: test-system
	@$(MAKE) --no-print-directory --jobs=2 --assume-old=test-system $(PREPARE)
	@echo "Each suite prints its results when it ends."
	@$(MAKE) --no-print-directory --jobs=3 --output-sync=target $(addprefix --assume-old=,$(PREPARE)) $(SUITES)

.PHONY: unit
unit: rust-tests web-tests ### Run the tests of the crates, including simulations of a cluster, and of the web UI

# Cargo cannot use the job server of `make test`, and would warn about it for every crate.
.PHONY: rust-tests
rust-tests: test-build
	MAKEFLAGS= $(STEP) "Rust tests" .ci/rust-tests $(DEV_BUILD)
	MAKEFLAGS= $(STEP) doctests cargo test --locked -p clew-traceql --doc --quiet

.PHONY: web-tests
web-tests:
	$(STEP) "web UI tests" .ci/web test

.PHONY: test-build
test-build: test-system
	MAKEFLAGS= $(STEP) build cargo build $(DEV_BUILD) --bins --tests --timings

PYTEST = -m pytest -q --maxfail=20 -rfE $(if $(TEST_REPORT),--junit-xml $(TEST_REPORT)/$@.xml)

# The programs under test.
TESTED = CLEW_BINARY=$(CLEW) CLEW_LOADTEST=$(CARGO_TARGET_DIR)/debug/clew-loadtest

.PHONY: browser
browser: test-system
	@$(STEP) "install a browser" .ci/browser

E2E := services/clew/tests/e2e
E2E_TOOLS = python legacy-clients browser
E2E_PYTEST = $(TESTED) $(STEP) "end-to-end tests" $(PYTHON) $(PYTEST) -n 4 --dist loadgroup

# The way of a span from a real SDK to a search and a diagnosis, through crashes, on one node and on a cluster.
E2E_CORE := $(foreach name,cluster crash diagnose first_light golden readme released,$(wildcard $(E2E)/*/test_$(name).py))

.PHONY: e2e e2e-core e2e-rest
e2e: test-system test-build $(E2E_TOOLS) $(if $(THOROUGH),shop-programs) ### Test the binary with real clients, and with crashes
	$(E2E_PYTEST) $(E2E) $(ARGS)

e2e-core: test-build python
	$(E2E_PYTEST) $(E2E_CORE) $(ARGS)

e2e-rest: test-build $(E2E_TOOLS)
	$(E2E_PYTEST) $(E2E) $(addprefix --ignore=,$(E2E_CORE)) $(ARGS)

DEPLOY_VENV := $(CACHE)/venv-deploy
DEPLOY_TOOLS := $(CACHE)/prometheus

.PHONY: shop shop-programs
shop: python shop-programs ### Run a real shop with real faults against a local Clew (ARGS="healthy:600 dropped-index:180")
	$(PYTHON) loadtest/shop/recorder.py $(ARGS)

shop-programs: collector
	@$(STEP) "install the shop" .ci/shop

.PHONY: collector
collector: test-system ### Build the OpenTelemetry Collector for the long tests (needs Go)
	@$(STEP) "build the collector" .ci/collector

.PHONY: deploy-tools
deploy-tools: test-system $(if $(THOROUGH),collector)
	@$(STEP) "install deployment clients" .ci/python $(DEPLOY_VENV) services/clew/tests/support/deploy/requirements.txt
	@$(STEP) "install Prometheus" .ci/prometheus $(DEPLOY_TOOLS)
	@$(STEP) "install Kubernetes" .ci/kubernetes $(CACHE)/kubernetes

DEPLOY := services/clew/tests/deploy
DEPLOY_PYTEST = PATH="$$PATH:$(DEPLOY_TOOLS)/usr/bin:$(CACHE)/kubernetes/bin" $(TESTED) $(STEP) "deployment tests" \
  $(DEPLOY_VENV)/bin/python $(PYTEST) -n 2 --dist loadfile

.PHONY: deploy-test
deploy-test: test-system test-build deploy-tools ### Test the chart, the image, dashboards, alerts and docs
	$(DEPLOY_PYTEST) $(DEPLOY) $(ARGS)

KUBE_TEST = PYTHONPATH=services/clew/tests $(TESTED) $(1) -m kube --tools $(CACHE)/kubernetes $(ARGS)

.PHONY: kube-test kube-check
kube-test: kube-check test-build deploy-tools ### Test the chart under load on a real Kubernetes (needs root, ARGS="-k drain")
	$(call KUBE_TEST,$(DEPLOY_VENV)/bin/python)

# Refuses an unsupported machine before the build, not after it.
kube-check: test-system
	@$(call KUBE_TEST,python3) --check

.PHONY: web
web: ### Build the web UI after a change in services/web (needs Node)
	.ci/web build

.PHONY: screenshots
screenshots: build python browser ### Take the README's screenshots from the data of the demo
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/screenshots.py

.PHONY: generate
generate: test-system build ### Write the generated files: API types and schemas; version, schema and README of the chart, alerts, dashboards, configuration page, figures of the manual
	@.ci/python $(DEPLOY_VENV) services/clew/tests/support/deploy/requirements.txt
	$(DEPLOY_VENV)/bin/python packaging/metadata.py
	CLEW_GENERATE=1 cargo test --locked --quiet -p clew-api generate::
	CLEW_UPDATE_GOLDEN=1 cargo test $(DEV_BUILD) --quiet --bin clew the_golden_file_has_every_route
	$(DEPLOY_VENV)/bin/python docs/reference.py $(CLEW)
	$(DEPLOY_VENV)/bin/python services/clew/tests/bench/report_pages.py
	$(DEPLOY_VENV)/bin/python helm/generate.py
	$(DEPLOY_VENV)/bin/python helm/monitoring/rules.py
	$(DEPLOY_VENV)/bin/python helm/monitoring/dashboards.py

.PHONY: loadtest
loadtest: build curl ### Load a new local server and check every response (ARGS="--traces 50000")
	loadtest/local $(CARGO_TARGET_DIR)/debug $(ARGS)

.PHONY: upgrade-test
upgrade-test: test-build python ### Upgrade a cluster of another release node by node (RELEASED=path/to/clew)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/rolling_upgrade.py --released "$(RELEASED)"

SEED ?= $(shell date +%s)
SEEDS ?= 50
JOBS ?= $(shell nproc)
SIM = cargo run --locked --quiet --profile sim -p clew-sim --

.PHONY: sim
sim: system ### Simulate a cluster with many seeds (SEEDS=50), or show one run (SEED=7)
	$(SIM) $(if $(filter command,$(firstword $(origin SEED))),--seed $(SEED),--seeds $(SEEDS) --jobs $(JOBS)) $(ARGS)

FUZZ_SECONDS ?= 20

.PHONY: fuzz
fuzz: system ### Fuzz every parser for a while (FUZZ_SECONDS=20), or some of them (ARGS="yaml promql")
	fuzz/run $(CARGO_TARGET_DIR)/fuzzing $(FUZZ_SECONDS) $(ARGS)

.PHONY: verify
verify: test-system ## Check format, lints, layering and licences, without changing anything
	$(STEP) rustfmt cargo fmt --all --check
	$(STEP) clippy cargo clippy $(DEV_BUILD) --all-targets --quiet -- -D warnings
	$(STEP) cargo-deny .ci/conda cargo-deny=0.19 --locked --log-level error check licenses bans sources
	$(STEP) actionlint .ci/conda actionlint=1.7 .github/workflows/*
	$(STEP) "Ruff and mypy" .ci/lint-python $(CACHE)/venv-lint
	$(STEP) "web UI checks" .ci/web check
	CI= $(STEP) "Go and Java" .ci/shop --lint

.PHONY: fix
fix: system ## Format the code, and apply automatic fixes
	cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged --quiet
	cargo fmt --all

.PHONY: system
system: ### Install the missing system packages that a build needs (Debian)
	@.ci/system build

.PHONY: test-system
test-system: system
	@.ci/system python curl

.PHONY: curl
curl:
	@.ci/system curl

.PHONY: python
python: test-system
	@$(STEP) "install clients" .ci/python $(VENV) services/clew/tests/support/requirements.txt

.PHONY: legacy-clients
legacy-clients: test-system
	@$(STEP) "install legacy clients" .ci/python $(CACHE)/venv-legacy services/clew/tests/support/requirements-legacy.txt

.PHONY: clean
clean: ## Remove build results, and the data in .clew
	rm -rf .clew
	rm -f bin/clew bin/clew-loadtest
	@# The environment can name any directory, so remove only one that cargo created.
	if grep -qs 'created by cargo' "$$CARGO_TARGET_DIR/CACHEDIR.TAG"; then rm -rf "$$CARGO_TARGET_DIR"; fi

-include services/clew/tests/long.mk loadtest/bench.mk

.PHONY: help-dev help-bench
help-dev: ## List the targets for working on Clew: single suites, long tests, generated files, packages
	@$(call LIST_TARGETS,###,$(MAKEFILE_LIST))

help-bench: ## List the benchmarks and soak tests
	@$(call LIST_TARGETS,##,loadtest/bench.mk)
