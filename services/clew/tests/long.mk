# The parts of `make test-long`, included by the Makefile. Each should take at most 30 minutes on two cores once it
# is built. A part runs its ordinary tests as well, because THOROUGH gives them more load and more cases.

LONG_PARTS := rust sim bugs-1 bugs-2 seeds msrv cluster storage diagnose shop ui queries features chart helm monitoring

.PHONY: test-long $(addprefix test-long-,$(LONG_PARTS))
test-long: test-system ### Run all parts of the long tests, also after a failure, and report each (one part: test-long-NAME)
	@$(REPORT) --keep-going $(addprefix long-step-,$(LONG_PARTS))

$(addprefix test-long-,$(LONG_PARTS)): test-long-%: test-system
	@$(REPORT) long-step-$*

# Long tests send traffic in real time, and fall behind for good beside another suite. So parts run one at a time.
long-step-%:
	@THOROUGH=1 PROPTEST_RNG_SEED=$(SEED) $(STEP) "part $*" $(MAKE) --no-print-directory long-$*

.PHONY: list-long-parts
list-long-parts:
	@echo $(LONG_PARTS)

LONG_RUST = MAKEFLAGS= .ci/rust-tests $(DEV_BUILD) --

long-rust: test-build
	$(LONG_RUST) --skip promises:: --skip injected_bugs::
long-sim: test-build
	$(LONG_RUST) promises::
long-bugs-1: test-build
	$(LONG_RUST) injected_bugs::long::first_half
long-bugs-2: test-build
	$(LONG_RUST) injected_bugs::long::second_half
long-seeds: sim
long-msrv: msrv

# The files of the directory $(1) whose names begin with test_ and one of the words $(2).
test_files = $(sort $(wildcard $(patsubst %,$(1)/test_%*.py,$(2))))

LONG_cluster := $(call test_files,$(E2E),added_shards chaos clocks cluster crash fleet loadtest production tls)
LONG_storage := $(call test_files,$(E2E),bucket catalog checkpoints compaction damage evidence log_ released restore sampling)
LONG_shop := $(call test_files,$(E2E),agent diagnose_shop incident_shop shop)
LONG_diagnose := $(filter-out $(LONG_shop),$(call test_files,$(E2E),diagnose error incident watcher))
LONG_ui := $(call test_files,$(E2E),ui)
LONG_queries := $(call test_files,$(E2E),drilldown explore export metrics random sorted traceql)
LONG_features := $(filter-out $(foreach part,cluster storage shop diagnose ui queries,$(LONG_$(part))),$(wildcard $(E2E)/test_*.py))

$(addprefix long-,cluster storage diagnose shop ui queries features): long-%: test-build $(E2E_TOOLS) shop-programs
	$(E2E_PYTEST) $(LONG_$*) $(ARGS)

LONG_chart := $(call test_files,$(DEPLOY),chart move offline roles)
LONG_helm := $(call test_files,$(DEPLOY),install migrations restarts rollbacks upgrades)
LONG_monitoring := $(filter-out $(LONG_chart) $(LONG_helm),$(wildcard $(DEPLOY)/test_*.py))

$(addprefix long-,chart helm monitoring): long-%: test-build deploy-tools
	$(DEPLOY_PYTEST) $(LONG_$*) $(ARGS)
