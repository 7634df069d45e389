# Benchmarks and soak tests, included by the Makefile. `make help-bench` lists them.

# The optimised build takes long the first time; BENCH_PROFILE=dev is for a look at ratios.
BENCH_PROFILE ?= release
BENCH_PROGRAMS = $(CARGO_TARGET_DIR)/$(if $(filter dev,$(BENCH_PROFILE)),debug,$(BENCH_PROFILE))
# The whole workspace would turn failpoints on, which a release does not have.
BENCH_PACKAGES = $(if $(filter dev,$(BENCH_PROFILE)),$(DEV_BUILD),--locked -p clew -p clew-loadtest)

.PHONY: bench-build
bench-build: test-system
	cargo build --profile $(BENCH_PROFILE) $(BENCH_PACKAGES) --bin clew --bin clew-loadtest

# ClickHouse is large, so it is only installed when ARGS asks for it.
CLICKHOUSE_VENV := $(CACHE)/venv-clickhouse
WITH_CLICKHOUSE = $(filter --clickhouse,$(ARGS))

.PHONY: bench
bench: bench-build ## Measure the cost of ingest, storage and queries (ARGS="--json FILE --traces 5000")
	$(if $(WITH_CLICKHOUSE),.ci/python $(CLICKHOUSE_VENV) loadtest/clickhouse/requirements.txt)
	loadtest/pinned $(BENCH_PROGRAMS) bench --label $(shell git rev-parse --short HEAD) \
	  $(if $(WITH_CLICKHOUSE),--python $(CLICKHOUSE_VENV)/bin/python) $(ARGS)

# The programs of bench-report and soak. Naming both skips the build.
SERVER ?= $(BENCH_PROGRAMS)/clew
LOADTEST ?= $(BENCH_PROGRAMS)/clew-loadtest
SERVER_BUILD = $(if $(filter file,$(origin SERVER) $(origin LOADTEST)),bench-build)

FIRST_SEED ?= 0

# Without PARTS, the published parts run. Only some parts need servers, a browser, Alertmanager or ClickHouse.
ASKED_PARTS = $(or $(PARTS),published)
REPORT_TOOLS = $(if $(filter-out weeks false-alarms pieces,$(ASKED_PARTS)),$(SERVER_BUILD)) \
  $(if $(filter published two-hours reads refresh,$(ASKED_PARTS)),browser) $(if $(filter incident-drill,$(PARTS)),deploy-tools)

.PHONY: bench-report
bench-report: test-system $(REPORT_TOOLS) ## Measure the figures of the manual, or the parts listed in loadtest/README.md (PARTS="shards fleet")
	.ci/python $(DEPLOY_VENV) services/clew/tests/support/deploy/requirements.txt
	$(if $(filter published clickhouse,$(ASKED_PARTS)),.ci/python $(CLICKHOUSE_VENV) loadtest/clickhouse/requirements.txt)
	PATH="$$PATH:$(DEPLOY_TOOLS)/usr/bin" PYTHONPATH=services/clew/tests/support CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) \
	  CLICKHOUSE_PYTHON=$(CLICKHOUSE_VENV)/bin/python BENCH_PROFILE=$(BENCH_PROFILE) FIRST_SEED=$(FIRST_SEED) \
	  $(DEPLOY_VENV)/bin/python services/clew/tests/bench/report.py $(PARTS) -- $(ARGS)

.PHONY: bench-compare
bench-compare: bench-build python ## Compare the cost of two commits (A=main B=HEAD)
	loadtest/bench-compare $(PYTHON) $(BENCH_PROGRAMS) $(BENCH_PROFILE) $(A) $(B) $(ARGS)

MINUTES ?= 10

.PHONY: soak
soak: $(SERVER_BUILD) ## Load servers, kill them in between, and check everything (MINUTES=10 ARGS="--nodes 3")
	$(LOADTEST) soak --server $(SERVER) --duration $(MINUTES)m $(ARGS)

.PHONY: chaos
chaos: test-build python ## Cause faults in a cluster under load, and check its data (SEED=7 MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/chaos.py --seed $(SEED) --minutes $(MINUTES)

.PHONY: soak-compaction
soak-compaction: test-build python ## Kill compactors at every step while spans arrive, expire and are deleted (MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/soak_life.py --minutes $(MINUTES)

.PHONY: score-diagnose
score-diagnose: system ## Score diagnoses on random systems with random faults (SEEDS=1000 FIRST_SEED=0)
	SEEDS=$(SEEDS) FIRST_SEED=$(FIRST_SEED) cargo test $(DEV_BUILD) --test scenarios -- --ignored --nocapture

.PHONY: score-incidents
score-incidents: system ## Score incidents on days of random systems with many faults, and on their weeks (DAYS=20 FIRST_SEED=0)
	SEEDS=$(or $(DAYS),20) FIRST_SEED=$(FIRST_SEED) cargo test --locked -p clew-incident --profile $(BENCH_PROFILE) ::score -- --ignored --nocapture
