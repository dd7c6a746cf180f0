# `make help` lists the common targets, and tests/README.md the others.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: help demo stop node-kill node-start bench release-tools compare install release deb build check-web check test \
	test-long test-debian explore stores clients sim model-runs chaos chaos-profiles chaos-selftest \
	mutants lint fmt docs book reference check-deps check-sources check-deploy rocksdb release-rocksdb deps \
	packages check-packages demo-deps test-deps long-deps clean-data animation

ifneq ($(shell uname -s),Linux)
$(error yin builds only on Linux. Use a development container: see "Setup" in CONTRIBUTING.md)
endif

ENV := source deploy/env.sh
# The release build links RocksDB statically and uses jemalloc. `yin --version` prints its commit.
RELEASE_ENV := export YIN_ROCKSDB=static YIN_COMMIT=$${YIN_COMMIT:-$$(git --git-dir=.git rev-parse HEAD 2>/dev/null)}; $(ENV)
RELEASE = cargo build --release --locked --features yin/jemalloc
# rustc's allocator is jemalloc. With this setting it asks Linux for huge pages, which saves about 6 % of
# its time on systems that only give them on request (`madvise`).
HUGE_PAGES := MALLOC_CONF=thp:always,metadata_thp:always
DATA := ./data
DEMO = "$$CARGO_TARGET_DIR/debug/demo"
DEMO_FLAGS = --yin "$$CARGO_TARGET_DIR/debug/yin" --data $(DATA)
JEPSEN = "$$CARGO_TARGET_DIR/debug/jepsen"
CLIP := tests/fixtures/clip1.mp4
# A variable's value, if it is from make's command line. The environment may have SECONDS or NAME for other reasons.
argument = $(if $(filter command line,$(origin $(1))),$($(1)))
CHAOS_SECONDS = $(if $(HOURS),$$(( $(HOURS) * 3600 )),$(or $(call argument,SECONDS),600))
CHAOS_FLAGS = --yin "$(or $(BINARY),$$CARGO_TARGET_DIR/debug/yin)" --clip $(CLIP) --out $(DATA)/jepsen \
	$(if $(NODES),--nodes $(NODES)) $(if $(RATE),--rate $(RATE)) $(FLAGS)

# These run long enough to repay the optimisation of our own crates (Cargo.toml).
sim model-runs explore mutants chaos chaos-profiles test-long $(if $(filter 1,$(ALL)),test): \
	export CARGO_PROFILE_DEV_OPT_LEVEL := 1

# Incremental state pays only from the second build on. To edit Rust between two runs, set CARGO_INCREMENTAL=1: they then
# share the output of `make build`, `make check` and plain cargo.
demo test: export CARGO_INCREMENTAL ?= 0

# Keep this within 24 lines of 80 columns.
define HELP
Try yin
  make demo        builds yin and runs three nodes with sample data (DETACH=1)
  make node-kill   kills a node of the demo (N=1)
  make node-start  restarts that node (N=1)
  make stop        stops the demo
  make clean-data  stops the demo and deletes ./data
  make install     installs an optimized `yin` and its unit (PREFIX=/usr/local)
  make deb         builds a Debian package

Develop
  make deps        installs missing packages and RocksDB, for plain cargo
  make build       builds all programs with the development profile
  make fmt         formats the Rust code and the web app
  make check       runs the linters and the fast in-process tests
  make test        runs the quick tests (ALL=1: also the slow ones)
  make reference   regenerates the manual's reference pages

Test in depth
  make sim         runs the deterministic cluster simulator (SEEDS=300)
  make chaos       injects faults into a real cluster; needs root (SECONDS=600)
  make bench       runs benchmarks (NAME=list shows them)

CONTRIBUTING.md and tests/README.md describe the other targets.
endef

help:
	@$(info $(HELP)):

# Only the programs of the demo. Their libraries have the features that the tests need
# (deploy/demo/Cargo.toml).
DEMO_PARTS = -p yin -p demo --bins
demo: demo-deps rocksdb
	@$(ENV); if [ ! -x $(DEMO) ]; then echo "building yin; the first build takes about 11 minutes on two cores"; fi; \
		$(HUGE_PAGES) cargo build --locked $(DEMO_PARTS)
	@$(ENV); exec $(DEMO) up $(DEMO_FLAGS) $(if $(filter 1,$(DETACH)),--detach)

stop:
	@$(ENV); if [ -x $(DEMO) ]; then exec $(DEMO) stop --data $(DATA); else echo "the demo is not running"; fi

node-kill:
	@$(ENV); exec $(DEMO) kill --data $(DATA) $(N)

node-start:
	@$(ENV); exec $(DEMO) start $(DEMO_FLAGS) $(N)

bench:
	@DURATION=$(call argument,SECONDS) exec tests/bench/run.sh $(call argument,NAME)

# The benchmarks measure the release build, since operators run that.
release-tools: release-rocksdb
	@$(RELEASE_ENV); $(RELEASE),micro/jemalloc -p yin -p bench -p micro --bin yin --bin bench --bin fill

compare: release-rocksdb
	@tests/ratchet/compare.sh $(BEFORE)

install:
	@deploy/install.sh

release: release-rocksdb
	@$(RELEASE_ENV); $(RELEASE) -p yin --bin yin; deploy/smoke-test.sh "$$CARGO_TARGET_DIR/release/yin"; \
		ls -l "$$CARGO_TARGET_DIR/release/yin"

deb: release
	@$(ENV); deploy/debian/build.sh "$$CARGO_TARGET_DIR/release/yin"

# `--test tidy` gives the libraries the features that the tests need. Otherwise cargo would compile tokio and
# all that depends on it a second time for the tests.
build: rocksdb
	@$(ENV); $(HUGE_PAGES) cargo build --workspace --locked --bins --test tidy

# The unit tests of all libraries, the model's suite and four histories, the HTTP API on in-process nodes, and the
# repository rules.
CHECK_TESTS := --lib --test suite --test model_runs --test contract --test tidy
check-web: check-packages
	@tests/scripts/check-web.sh

check: check-web rocksdb lint
	@$(HUGE_PAGES) tests/scripts/test.sh --in-process $(CHECK_TESTS)

test: test-deps rocksdb
	@$(HUGE_PAGES) tests/scripts/test.sh $(if $(filter 1,$(ALL)),,--quick)

# The load is low, because outages on a starved machine are inconclusive. At a rate of 50, `outbox` gets too few operations.
BUDGET_RUN := RATE=80 SEED=$${YIN_SEED:-1} FLAGS=--enforce-budgets
test-long: long-deps docs deb
	@$(RELEASE_ENV); YIN_LONG=1 YIN_RELEASE="$$CARGO_TARGET_DIR/release/yin" YIN_FEATURES=yin/jemalloc \
		YIN_WHISPER="$$(tests/scripts/whisper.sh)" \
		TEST_TIMEOUT=$${TEST_TIMEOUT:-28800} tests/scripts/test.sh
	@tests/scripts/ffmpeg-versions.sh
	@if command -v micromamba >/dev/null; then $(MAKE) stores; else echo "SKIPPED make stores: it needs micromamba"; fi
	@$(MAKE) clients
	@$(ENV); if [ "$$(id -u)" -eq 0 ] && command -v micromamba >/dev/null; then \
		tests/kubernetes/run.sh "$$CARGO_TARGET_DIR/release/yin" "$$(tests/scripts/old-yin.sh)" && \
		tests/scripts/compose-test.sh "$$CARGO_TARGET_DIR/release/yin"; \
		else echo "SKIPPED tests/kubernetes and compose-test.sh: they need root and micromamba"; fi
	@$(ENV); if [ "$$(id -u)" -eq 0 ]; then tests/scripts/package-test.sh yin_*.deb && \
		unshare --net tests/clients/distance.py --yin "$$CARGO_TARGET_DIR/release/yin" && \
		unshare --net tests/clients/edge.py --yin "$$CARGO_TARGET_DIR/release/yin" && \
		unshare --net tests/clients/families.py --yin "$$CARGO_TARGET_DIR/release/yin" && \
		$(MAKE) chaos BINARY="$$CARGO_TARGET_DIR/release/yin" PROFILE=grey SECONDS=300 $(BUDGET_RUN) && \
		$(MAKE) chaos BINARY="$$CARGO_TARGET_DIR/release/yin" PROFILE=nat NODES=4 SECONDS=80 $(BUDGET_RUN) && \
		$(MAKE) chaos-profiles test-debian; \
		else echo "SKIPPED package-test.sh, distance.py, edge.py, families.py, the chaos runs and test-debian: they need root"; fi

test-debian:
	@tests/scripts/fresh-debian.sh quick_start $(SUITE)
	@tests/scripts/fresh-debian.sh public_site $(SUITE)
	@tests/scripts/fresh-debian.sh cargo_install $(SUITE)

explore: test-deps rocksdb
	@tests/scripts/explore.sh $(or $(MINUTES),10)

stores: test-deps build
	@deploy/toolchains.sh python go java maven
	@$(ENV); tests/clients/stores.py --yin "$$CARGO_TARGET_DIR/debug/yin" $(ONLY)
	@$(ENV); $(if $(ONLY),,tests/clients/buckets.py --yin "$$CARGO_TARGET_DIR/debug/yin")

clients: test-deps build
	@deploy/toolchains.sh node python go java maven
	@$(ENV); source tests/scripts/seed.sh; tests/clients/v1.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/uploads.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/tus.py --yin "$${YIN_RELEASE:-$$CARGO_TARGET_DIR/debug/yin}"
	@$(ENV); tests/clients/proxies.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/events.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); YIN_APP_TOOLS=$$(tests/scripts/app-tools.sh) node tests/clients/hls.mjs "$$CARGO_TARGET_DIR/debug/yin" "$$(tests/scripts/chromium.sh)"
	@$(ENV); tests/clients/push.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/reach.py --yin "$$CARGO_TARGET_DIR/debug/yin"

sim: build
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/sim" --seed $(or $(FROM),$$(date +%s)000) --count $(or $(SEEDS),300) \
		--profile $(or $(PROFILE),mixed) $(if $(SECS),--seconds $(SECS))

model-runs: build
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/model" --seeds $(or $(SEEDS),10000) --from $(or $(FROM),1)

chaos: test-deps build
	@$(ENV); exec $(JEPSEN) chaos $(CHAOS_FLAGS) --profile $(or $(PROFILE),all) --seconds $(CHAOS_SECONDS) \
		$(if $(SEED),--seed $(SEED))

chaos-profiles: test-deps build
	@$(ENV); $(if $(SEED),YIN_SEED=$(SEED)) tests/scripts/chaos-profiles.sh $(if $(filter 1,$(SHORT)),--short) $(JEPSEN) $(CHAOS_FLAGS)

chaos-selftest: test-deps build
	@$(ENV); exec $(JEPSEN) self-test --yin "$$CARGO_TARGET_DIR/debug/yin" --clip $(CLIP)

mutants: deps rocksdb
	@tests/mutants/build.sh
	@$(ENV); exec "$$CARGO_TARGET_DIR/mutants/bin/mutants" --tries $(or $(TRIES),10) \
		$(if $(MUTANT),--only $(MUTANT)) $(if $(ROTATE),--rotate $(ROTATE))

lint: packages
	@$(ENV); cargo fmt --all --check
	@$(ENV); cargo clippy --workspace --all-targets --locked -- -D warnings

fmt:
	@cargo fmt --all
	@tests/scripts/sources.sh web | xargs "$$(tests/scripts/app-tools.sh)/node_modules/.bin/biome" format --write

# Links to private items are allowed, since these pages are only for developers of yin.
docs: packages
	@$(ENV); RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" cargo doc --workspace --no-deps --locked

book:
	@mdbook build docs

# Needs the running demo.
animation:
	@$(ENV); YIN_APP_TOOLS=$$(tests/scripts/app-tools.sh) node tests/app/animation.mjs "$$(tests/scripts/chromium.sh)" \
		docs/images/failover.gif

reference: deps rocksdb
	@$(ENV); UPDATE_EXPECT=1 cargo test --workspace --locked --lib --bin yin page_is_current

check-deps:
	@tests/scripts/check-deps.sh

check-sources:
	@tests/scripts/check-sources.sh

check-deploy:
	@tests/scripts/check-deploy.sh

rocksdb: packages
	@deploy/rocksdb.sh
	@deploy/cargo-config.sh

release-rocksdb: packages
	@deploy/rocksdb.sh static
	@deploy/cargo-config.sh

deps: rocksdb

packages:
	@deploy/install-deps.sh

check-packages:
	@deploy/install-deps.sh --check

demo-deps:
	@deploy/install-deps.sh --demo

test-deps:
	@deploy/install-deps.sh --tests

long-deps:
	@deploy/install-deps.sh --long

clean-data: stop
	rm -rf $(DATA)
