# The parts of `make test-long`, included by the Makefile. Each should take at most 30 minutes on two cores once it
# is built. A part runs its ordinary tests as well, because THOROUGH gives them more load and more cases.

LONG_PARTS := rust sim bugs-1 bugs-2 seeds score cluster storage diagnose shop ui queries features chart helm monitoring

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
	$(LONG_RUST) --ignored long:: --skip promises:: --skip injected_bugs::
long-sim: test-build
	$(LONG_RUST) --include-ignored promises::
long-bugs-1: test-build
	$(LONG_RUST) --ignored injected_bugs::long::first_half
long-bugs-2: test-build
	$(LONG_RUST) --ignored injected_bugs::long::second_half
long-seeds: sim
long-score: test-build
	$(MAKE) --no-print-directory score-diagnose SEEDS=1000 FIRST_SEED=300000

# The tests in the folders $(2) of the suite $(1).
test_files = $(sort $(wildcard $(patsubst %,$(1)/%/test_*.py,$(2))))

LONG_cluster := $(call test_files,$(E2E),cluster)
LONG_storage := $(call test_files,$(E2E),logs sampling storage)
LONG_shop := $(call test_files,$(E2E),shop)
LONG_diagnose := $(call test_files,$(E2E),diagnose incidents)
LONG_ui := $(call test_files,$(E2E),ui)
LONG_queries := $(call test_files,$(E2E),metrics search)
LONG_features := $(filter-out $(foreach part,cluster storage shop diagnose ui queries,$(LONG_$(part))),$(call test_files,$(E2E),*))

$(addprefix long-,cluster storage diagnose shop ui queries features): long-%: test-build $(E2E_TOOLS) shop-programs
	$(E2E_PYTEST) $(LONG_$*) $(ARGS)

LONG_chart := $(call test_files,$(DEPLOY),chart tooling)
LONG_helm := $(call test_files,$(DEPLOY),helm)
LONG_monitoring := $(filter-out $(LONG_chart) $(LONG_helm),$(call test_files,$(DEPLOY),*))

$(addprefix long-,chart helm monitoring): long-%: test-build deploy-tools
	$(DEPLOY_PYTEST) $(LONG_$*) $(ARGS)
