# `make help` lists the targets.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: help demo stop node-kill node-start bench release-tools compare release build check-web check test \
	test-long test-debian explore foreign-s3 stores clients sim model-runs chaos chaos-profiles chaos-selftest \
	mutants lint fmt docs book reference check-deps check-deploy rocksdb release-rocksdb deps packages \
	check-packages demo-deps test-deps long-deps clean-data

ifneq ($(shell uname -s),Linux)
$(error yin builds only on Linux. Use a development container: see "Setup" in CONTRIBUTING.md)
endif

ENV := source deploy/env.sh
# The release build links RocksDB statically and uses jemalloc. `yin --version` prints its commit.
RELEASE_ENV := export YIN_ROCKSDB=static YIN_COMMIT=$${YIN_COMMIT:-$$(git --git-dir=.git rev-parse HEAD 2>/dev/null)}; $(ENV)
RELEASE = cargo build --release --locked --features node/jemalloc
# rustc's allocator is jemalloc. With this setting it asks Linux for huge pages, which saves about 6 % of
# its time on systems that only give them on request (`madvise`).
HUGE_PAGES := MALLOC_CONF=thp:always,metadata_thp:always
DATA := ./data
DEMO = "$$CARGO_TARGET_DIR/debug/demo"
DEMO_FLAGS = --yin "$$CARGO_TARGET_DIR/debug/yin" --data $(DATA)
JEPSEN = "$$CARGO_TARGET_DIR/debug/jepsen"
HAS_NODE_20 := node -e 'process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)'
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

help: ## lists the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-15s %s\n", $$1, $$2 }' Makefile
	@echo "Start with 'make demo': it installs missing packages, builds yin, and starts three nodes."

# Only the programs of the demo. Their libraries have the features that the tests need
# (deploy/demo/Cargo.toml).
DEMO_PARTS = -p node -p demo --bins
demo: demo-deps rocksdb ## runs an S3 server and three nodes with sample data until Ctrl-C (DETACH=1: in the background)
	@$(ENV); if [ ! -x $(DEMO) ]; then echo "building yin; the first build takes about 10 minutes on two cores"; fi; \
		$(HUGE_PAGES) cargo build --locked $(DEMO_PARTS)
	@$(ENV); exec $(DEMO) up $(DEMO_FLAGS) $(if $(filter 1,$(DETACH)),--detach)

stop: ## stops the processes of `make demo`
	@$(ENV); if [ -x $(DEMO) ]; then exec $(DEMO) stop --data $(DATA); else echo "the demo is not running"; fi

node-kill: ## kills a demo node with SIGKILL: make node-kill N=1
	@$(ENV); exec $(DEMO) kill --data $(DATA) $(N)

node-start: ## restarts a killed node: make node-start N=1
	@$(ENV); exec $(DEMO) start $(DEMO_FLAGS) $(N)

bench: ## runs the benchmark suite, or the benchmark NAME=; NAME=list shows all
	@DURATION=$(call argument,SECONDS) exec tests/bench/run.sh $(call argument,NAME)

# The benchmarks measure the release build, since operators run that.
release-tools: release-rocksdb
	@$(RELEASE_ENV); $(RELEASE),micro/jemalloc -p node -p bench -p micro --bin yin --bin bench --bin fill

compare: release-rocksdb ## compares instruction counts of a feed and a like with an older commit; needs valgrind (BEFORE=COMMIT)
	@tests/ratchet/compare.sh $(BEFORE)

release: release-rocksdb ## builds an optimized `yin` for servers, with RocksDB linked statically
	@$(RELEASE_ENV); $(RELEASE) -p node --bin yin; deploy/smoke-test.sh "$$CARGO_TARGET_DIR/release/yin"; \
		ls -l "$$CARGO_TARGET_DIR/release/yin"

# `--test tidy` gives the libraries the features that the tests need. Otherwise cargo would compile tokio and
# all that depends on it a second time for the tests.
build: rocksdb ## builds all programs with the development profile
	@$(ENV); $(HUGE_PAGES) cargo build --workspace --locked --bins --test tidy

# The unit tests of all libraries, the model's suite and four histories, the HTTP API on in-process nodes, and the
# repository rules.
CHECK_TESTS := --lib --test suite --test model_runs --test contract --test tidy
check-web: check-packages ## checks the web app: format, lints, types, translations and unit tests
	@tests/scripts/check-web.sh

check: check-web rocksdb lint ## for the edit loop: runs check-web, rustfmt, clippy and the fast in-process tests
	@$(HUGE_PAGES) tests/scripts/test.sh --in-process $(CHECK_TESTS)

test: test-deps rocksdb ## runs the tests; ends with "N passed, N failed" (ALL=1: also the slow ones, as in CI; YIN_SEED=)
	@$(HUGE_PAGES) tests/scripts/test.sh $(if $(filter 1,$(ALL)),,--quick)

# The load is low, because outages on a starved machine are inconclusive.
BUDGET_RUN := PROFILE=grey SECONDS=300 RATE=50 SEED=$${YIN_SEED:-1} FLAGS=--enforce-budgets
test-long: long-deps docs release ## runs all tests, all chaos profiles and the timing assertions (three hours or more)
	@$(RELEASE_ENV); YIN_LONG=1 YIN_RELEASE="$$CARGO_TARGET_DIR/release/yin" YIN_FEATURES=node/jemalloc \
		YIN_WHISPER="$$(tests/scripts/whisper.sh)" \
		TEST_TIMEOUT=$${TEST_TIMEOUT:-14400} tests/scripts/test.sh
	@tests/scripts/ffmpeg-versions.sh
	@tests/scripts/foreign-s3.sh
	@tests/stores/run.sh
	@if $(HAS_NODE_20); then $(MAKE) clients; else echo "SKIPPED make clients: it needs Node.js 20"; fi
	@tests/scripts/chart-check.sh
	@$(ENV); if [ "$$(id -u)" -eq 0 ] && command -v micromamba >/dev/null; then tests/scripts/chart-api-server.sh && \
		tests/scripts/compose-test.sh "$$CARGO_TARGET_DIR/release/yin"; \
		else echo "SKIPPED chart-api-server.sh and compose-test.sh: they need root and micromamba"; fi
	@$(ENV); if [ "$$(id -u)" -eq 0 ]; then tests/scripts/server-test.sh "$$CARGO_TARGET_DIR/debug/yin" && \
		tests/scripts/chart-check.sh --pods "$$CARGO_TARGET_DIR/debug/yin" && \
		unshare --net tests/clients/distance.py --yin "$$CARGO_TARGET_DIR/release/yin" && \
		$(MAKE) chaos BINARY="$$CARGO_TARGET_DIR/release/yin" $(BUDGET_RUN) && \
		$(MAKE) chaos-profiles test-debian; \
		else echo "SKIPPED server-test.sh, the chart's pods, distance.py, the chaos runs and test-debian: they need root"; fi

test-debian: ## runs `make demo` and `make test` as a new user of an empty Debian 13; needs root and mmdebstrap (SUITE=bookworm)
	@tests/scripts/fresh-debian.sh $(SUITE)

explore: test-deps rocksdb ## runs the randomized tests with new seeds (MINUTES=10)
	@tests/scripts/explore.sh $(or $(MINUTES),10)

foreign-s3: test-deps build ## tests the error messages for common bucket misconfigurations; needs Go
	@tests/scripts/foreign-s3.sh

stores: test-deps build ## tests five third-party S3 servers; needs Go, Java with Maven, and Node.js (ONLY=)
	@tests/stores/run.sh $(ONLY)

clients: test-deps build ## tests generated clients, schemathesis, uploads with eleven HTTP libraries, tus and event stream clients, Web Push, feed readers, HLS players, and nginx, HAProxy and Caddy
	@$(HAS_NODE_20) || { echo "the JavaScript clients need Node.js 20 or later: see https://nodejs.org"; exit 1; }
	@$(ENV); source tests/scripts/seed.sh; tests/clients/v1.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/uploads.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/tus.py --yin "$${YIN_RELEASE:-$$CARGO_TARGET_DIR/debug/yin}"
	@$(ENV); tests/clients/proxies.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/events.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); YIN_APP_TOOLS=$$(tests/scripts/app-tools.sh) node tests/clients/hls.mjs "$$CARGO_TARGET_DIR/debug/yin" "$$(tests/scripts/chromium.sh)"
	@$(ENV); tests/clients/push.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/reach.py --yin "$$CARGO_TARGET_DIR/debug/yin"

sim: build ## runs the deterministic cluster simulator (SEEDS=300, FROM=, PROFILE=, SECS=)
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/sim" --seed $(or $(FROM),$$(date +%s)000) --count $(or $(SEEDS),300) \
		--profile $(or $(PROFILE),mixed) $(if $(SECS),--seconds $(SECS))

model-runs: build ## runs random histories against the state machine (SEEDS=10000, FROM=)
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/model" --seeds $(or $(SEEDS),10000) --from $(or $(FROM),1)

chaos: test-deps build ## injects faults into a real cluster for ten minutes; needs root (SECONDS=, HOURS=, SEED=, PROFILE=, NODES=, RATE=, BINARY=, FLAGS=)
	@$(ENV); exec $(JEPSEN) chaos $(CHAOS_FLAGS) --profile $(or $(PROFILE),all) --seconds $(CHAOS_SECONDS) \
		$(if $(SEED),--seed $(SEED))

chaos-profiles: test-deps build ## runs eight chaos profiles for one minute each; needs root (SHORT=1: only `all`, as in CI; SEED=)
	@$(ENV); $(if $(SEED),YIN_SEED=$(SEED)) tests/scripts/chaos-profiles.sh $(if $(filter 1,$(SHORT)),--short) $(JEPSEN) $(CHAOS_FLAGS)

chaos-selftest: test-deps build ## checks that each fault takes effect and can be healed
	@$(ENV); exec $(JEPSEN) self-test --yin "$$CARGO_TARGET_DIR/debug/yin" --clip $(CLIP)

mutants: deps rocksdb ## checks that the tests detect injected bugs (MUTANT=canary, TRIES=, ROTATE=)
	@tests/mutants/build.sh
	@$(ENV); exec "$$CARGO_TARGET_DIR/mutants/bin/mutants" --tries $(or $(TRIES),10) \
		$(if $(MUTANT),--only $(MUTANT)) $(if $(ROTATE),--rotate $(ROTATE))

lint: packages ## checks formatting, and runs clippy with warnings as errors
	@$(ENV); cargo fmt --all --check
	@$(ENV); cargo clippy --workspace --all-targets --locked -- -D warnings

fmt: ## formats the Rust code and the web app
	@cargo fmt --all
	@"$$(tests/scripts/app-tools.sh)/node_modules/.bin/biome" format --write api/web tests/app deploy/*.mjs

# Links to private items are allowed, since these pages are only for developers of yin.
docs: packages ## builds the crates' documentation, with warnings as errors
	@$(ENV); RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" cargo doc --workspace --no-deps --locked

book: ## builds the manual in target/book; needs mdbook (YIN_SOURCE_URL=: base URL of links to the repository)
	@mdbook build docs

reference: deps rocksdb ## regenerates the manual's pages on the CLI, cluster settings, metrics, error codes and OpenAPI
	@$(ENV); UPDATE_EXPECT=1 cargo test --workspace --locked --lib --bin yin page_is_current

check-deps: ## checks dependencies: licences, banned crates, sources, unused crates
	@tests/scripts/check-deps.sh

check-deploy: ## checks the scripts, Dockerfile, compose file, systemd unit, alerts and workflows
	@tests/scripts/check-deploy.sh

rocksdb: packages ## downloads or compiles RocksDB into ~/.cache/yin
	@deploy/rocksdb.sh
	@deploy/cargo-config.sh

release-rocksdb: packages
	@deploy/rocksdb.sh static

deps: rocksdb ## installs missing packages and RocksDB; plain cargo and rust-analyzer work after it

packages:
	@deploy/install-deps.sh

check-packages:
	@deploy/install-deps.sh --check

demo-deps:
	@deploy/install-deps.sh --demo

test-deps: ## also installs the packages for the tests
	@deploy/install-deps.sh --tests

long-deps: ## also installs the packages for the long tests
	@deploy/install-deps.sh --long

clean-data: stop ## stops the demo and deletes ./data
	rm -rf $(DATA)
