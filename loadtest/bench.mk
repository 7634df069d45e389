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

MINUTES ?= 10

.PHONY: soak
soak: bench-build ## Load a server, kill it in between, and check everything (MINUTES=10)
	$(BENCH_PROGRAMS)/clew-loadtest soak --duration $(MINUTES)m $(ARGS)

# The programs of the next nine targets. Naming both skips the build.
SERVER ?= $(BENCH_PROGRAMS)/clew
LOADTEST ?= $(BENCH_PROGRAMS)/clew-loadtest
PRODUCTION_BUILD = $(if $(filter file,$(origin SERVER) $(origin LOADTEST)),bench-build)

# Runs a script of services/clew/tests/bench.
BENCH_PYTHON = $(PYTHON)
BENCH_SCRIPT = PYTHONPATH=services/clew/tests/support CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) $(BENCH_PYTHON) services/clew/tests/bench

.PHONY: bench-report
bench-report: BENCH_PYTHON = $(DEPLOY_VENV)/bin/python
bench-report: $(PRODUCTION_BUILD) browser ## Measure the figures of the manual, and write them into it (PARTS="clickhouse live")
	@test $(BENCH_PROFILE) = release || { echo "The manual has the figures of the profile release." >&2; exit 1; }
	.ci/python $(DEPLOY_VENV) services/clew/tests/support/deploy/requirements.txt
	.ci/python $(CLICKHOUSE_VENV) loadtest/clickhouse/requirements.txt
	CLICKHOUSE_PYTHON=$(CLICKHOUSE_VENV)/bin/python $(BENCH_SCRIPT)/report.py $(PARTS)

.PHONY: soak-production
soak-production: MINUTES = 20
soak-production: RATE = 2000
soak-production: $(PRODUCTION_BUILD) ## Send production traffic to three nodes, kill two, add shards, and check all counts (MINUTES=20 RATE=2000)
	$(LOADTEST) soak --profile production --server $(SERVER) --nodes 3 --add-shards 2 --duration $(MINUTES)m --rate $(RATE) $(ARGS)

.PHONY: bench-cost
bench-cost: $(PRODUCTION_BUILD) python ## Measure what a span of production traffic costs (ARGS="--nodes 3 --live")
	$(BENCH_SCRIPT)/span_cost.py $(ARGS)

.PHONY: bench-scale-out
bench-scale-out: $(PRODUCTION_BUILD) ## Compare the cost of ingest and queries with one shard and with eight (ARGS="--shards 1 4")
	loadtest/scale_out.py $(SERVER) $(LOADTEST) $(ARGS)

.PHONY: bench-pages
bench-pages: $(PRODUCTION_BUILD) python browser ## Store hours of traffic, and measure its bytes and the first view of each page (ARGS="--hours 24 --rate 200")
	$(BENCH_SCRIPT)/page_cost.py $(ARGS)

.PHONY: bench-refresh
bench-refresh: $(PRODUCTION_BUILD) python browser ## Measure the refreshes of Home and the map during ingest (ARGS="--rate 500")
	$(BENCH_SCRIPT)/refresh_cost.py $(ARGS)

.PHONY: bench-hours
bench-hours: MINUTES = 90
bench-hours: $(PRODUCTION_BUILD) python ## Draw memory, CPU time, requests and query times of three nodes and S3 under load (MINUTES=90 ARGS="--rate 2000")
	$(BENCH_SCRIPT)/long_run.py \
	  --minio ".ci/conda minio:minio-server=2025.01" --minutes $(MINUTES) $(ARGS)

.PHONY: bench-watch
bench-watch: $(PRODUCTION_BUILD) python ## Compare the CPU time of watching for incidents with that of ingest (ARGS="--rate 2500")
	$(BENCH_SCRIPT)/watch_cost.py $(ARGS)

.PHONY: incident-drill
incident-drill: SERVICES = 1000
incident-drill: RATE = 2000
incident-drill: BACKFILL_SECONDS = 360
incident-drill: $(PRODUCTION_BUILD) deploy-tools ## Time an incident from its fault to Alertmanager, through a failover (SERVICES=1000 RATE=2000)
	PATH="$$PATH:$(DEPLOY_TOOLS)/usr/bin" CLEW_BINARY=$(SERVER) CLEW_LOADTEST=$(LOADTEST) THOROUGH=1 \
	  DRILL_SERVICES=$(SERVICES) DRILL_RATE=$(RATE) DRILL_BACKFILL_SECONDS=$(BACKFILL_SECONDS) \
	  $(DEPLOY_VENV)/bin/python $(PYTEST) -s services/clew/tests/deploy/monitoring/test_incident_drill.py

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
bench-compare: bench-build python ## Compare the cost of two commits (A=main B=HEAD)
	loadtest/bench-compare $(PYTHON) $(BENCH_PROGRAMS) $(BENCH_PROFILE) $(A) $(B) $(ARGS)

.PHONY: bench-weeks
bench-weeks: system ## Count reads and round trips with the blocks of 96 shards and 14 days
	cargo test --locked -p clew-sim --profile $(BENCH_PROFILE) --test it two_weeks -- --ignored --nocapture

.PHONY: bench-false-alarms
bench-false-alarms: system ## Count the incidents and diagnoses of a healthy day with 1,000 services (FIRST_SEED=0)
	FIRST_SEED=$(FIRST_SEED) cargo test --locked -p clew-incident --profile $(BENCH_PROFILE) a_healthy_day -- --ignored --nocapture

.PHONY: score-incidents
score-incidents: system ## Score incidents on days of random systems with many faults, and on their weeks (DAYS=20 FIRST_SEED=0)
	SEEDS=$(or $(DAYS),20) FIRST_SEED=$(FIRST_SEED) cargo test --locked -p clew-incident --profile $(BENCH_PROFILE) ::score -- --ignored --nocapture

.PHONY: bench-pieces
bench-pieces: system ## Measure parts of ingest and search (ARGS="block" for some)
	cargo bench --locked --workspace --profile $(BENCH_PROFILE) --bench pieces -- $(ARGS)

.PHONY: chaos
chaos: test-build python ## Cause faults in a cluster under load, and check its data (SEED=7 MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/chaos.py --seed $(SEED) --minutes $(MINUTES)

.PHONY: soak-compaction
soak-compaction: test-build python ## Kill compactors at every step while spans arrive, expire and are deleted (MINUTES=10)
	CLEW_BINARY=$(CLEW) $(PYTHON) services/clew/tests/support/soak_life.py --minutes $(MINUTES)

FIRST_SEED ?= 0

.PHONY: score-diagnose
score-diagnose: system ## Score diagnoses on random systems with random faults (SEEDS=1000 FIRST_SEED=0)
	SEEDS=$(SEEDS) FIRST_SEED=$(FIRST_SEED) cargo test $(DEV_BUILD) --test scenarios -- --ignored --nocapture
