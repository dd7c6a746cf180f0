# The commands of this repository. `make help` lists them.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.PHONY: help bench bench-before bench-depth bench-micro compare demo stop node-kill node-start release build test test-long foreign-s3 stores clients sim model-runs chaos \
	chaos-profiles chaos-selftest distance mutants lint fmt docs book reference check-deps \
	check-deploy rocksdb release-rocksdb deps test-deps long-deps clean-data

ENV := source deploy/env.sh
# The build for servers: RocksDB inside the binary, and jemalloc as the allocator.
RELEASE_ENV := export YIN_ROCKSDB=static; $(ENV)
RELEASE = cargo build --release --locked --features node/jemalloc
MEASURED = $(RELEASE),micro/jemalloc
MEASURED_WITH_TCP = $(MEASURED),node/tcp
# rustc's allocator is jemalloc. With this setting it asks Linux for huge pages, which saves about 6 % of
# its time on systems that only give them on request (`madvise`).
HUGE_PAGES := MALLOC_CONF=thp:always,metadata_thp:always
DATA := ./data
DEMO = "$$CARGO_TARGET_DIR/debug/demo"
DEMO_FLAGS = --yin "$$CARGO_TARGET_DIR/debug/yin" --data $(DATA)
JEPSEN = "$$CARGO_TARGET_DIR/debug/jepsen"
# This package is outside the workspace, so that its dependencies are not in Cargo.lock.
HIQLITE_PEER := tests/bench/peers/hiqlite
HIQLITE_TARGET = "$$YIN_CACHE/peers/hiqlite"
CLIP := tests/fixtures/clip1.mp4
# Bash sets a variable SECONDS, too. So only a value from the command line of make counts.
CHAOS_SECONDS = $(if $(HOURS),$$(( $(HOURS) * 3600 )),$(if $(filter command line,$(origin SECONDS)),$(SECONDS),600))
CHAOS_FLAGS = --yin "$$CARGO_TARGET_DIR/debug/yin" --clip $(CLIP) --out $(DATA)/jepsen \
	$(if $(SEED),--seed $(SEED)) $(if $(NODES),--nodes $(NODES)) $(if $(RATE),--rate $(RATE))

help: ## prints this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  make %-14s %s\n", $$1, $$2 }' Makefile
	@echo "First time: make demo. It installs what is missing, builds, and starts three nodes."

# Only the programs of the demo. Their libraries have the features that the tests need
# (deploy/demo/Cargo.toml).
DEMO_PARTS = -p node -p demo --bins
demo: deps rocksdb ## runs an S3 server and three nodes with sample data, until Ctrl-C (DETACH=1: in the background)
	@$(ENV); if [ ! -x $(DEMO) ]; then echo "building yin, once: 5 to 10 minutes on two cores"; fi; \
		$(HUGE_PAGES) cargo build --locked $(DEMO_PARTS)
	@$(ENV); exec $(DEMO) up $(DEMO_FLAGS) --clips tests/fixtures $(if $(filter 1,$(DETACH)),--detach)

stop: ## ends the processes of `make demo`, and no others
	@$(ENV); if [ -x $(DEMO) ]; then exec $(DEMO) stop --data $(DATA); else echo "nothing was built, so nothing runs"; fi

node-kill: ## kills a node of the demo with kill -9: make node-kill N=1
	@$(ENV); exec $(DEMO) kill --data $(DATA) $(N)

node-start: ## starts a killed node again: make node-start N=1
	@$(ENV); exec $(DEMO) start $(DEMO_FLAGS) $(N)

# The bench measures the release build, since operators run that. The variant with TCP is built first and
# moved away; only the node itself is built twice. `rm` comes first, because cargo makes hard links: the old
# file may be the same as the new one.
BENCH_PARTS = -p node -p bench -p micro --bin yin --bin bench --bin fill
WITH_TCP = $(if $(ONLY),$(findstring tcp,$(ONLY)),tcp)
YIN_TCP = "$$CARGO_TARGET_DIR/release/yin-tcp"
bench: release-rocksdb ## measures yin, and what this machine allows (ROUNDS=, SECONDS=, SCALE=, ONLY=, NODES=, CONNECTIONS=, DEPTH=, LASTING=; HIQLITE=1: also hiqlite)
	@$(if $(WITH_TCP),$(RELEASE_ENV); $(MEASURED_WITH_TCP) $(BENCH_PARTS); \
		rm -f $(YIN_TCP); mv "$$CARGO_TARGET_DIR/release/yin" $(YIN_TCP))
	@$(RELEASE_ENV); $(MEASURED) $(BENCH_PARTS)
	@$(if $(filter 1,$(HIQLITE)),$(RELEASE_ENV); cargo build --release --locked --manifest-path $(HIQLITE_PEER)/Cargo.toml \
		--target-dir $(HIQLITE_TARGET))
	@$(ENV); exec "$$CARGO_TARGET_DIR/release/bench" run --yin "$$CARGO_TARGET_DIR/release/yin" \
		$(if $(WITH_TCP),--tcp $(YIN_TCP)) --dir $(DATA)/bench $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(SCALE),--scale $(SCALE)) \
		$(if $(filter command line,$(origin SECONDS)),--seconds $(SECONDS)) $(if $(ONLY),--only $(ONLY)) \
		$(if $(NODES),--nodes $(NODES)) $(if $(CONNECTIONS),--connections $(CONNECTIONS)) \
		$(if $(DEPTH),--depth $(DEPTH)) $(if $(LASTING),--lasting $(LASTING)) \
		$(if $(filter 1,$(HIQLITE)),--hiqlite $(HIQLITE_TARGET)/release/hiqlite-peer)

# The last commit before nodes had traces, a log on disk, traffic by city, and profiles.
bench-before: BEFORE := a57ae6c
bench-before: release-rocksdb ## compares the processor time of requests with an older build (BEFORE=COMMIT, ONLY=feed,like, AT_MOST=1.05, PAIRS=, SECONDS=, CITIES=FOLDER)
	@$(RELEASE_ENV); $(MEASURED) $(BENCH_PARTS)
	@$(ENV); before=$$(tests/scripts/old-yin.sh $(BEFORE)); exec "$$CARGO_TARGET_DIR/release/bench" compare \
		--yin "$$CARGO_TARGET_DIR/release/yin" --before "$$before" --dir $(DATA)/bench $(if $(PAIRS),--pairs $(PAIRS)) \
		$(if $(ONLY),--only $(ONLY)) $(if $(AT_MOST),--at-most $(AT_MOST)) \
		$(if $(filter command line,$(origin SECONDS)),--seconds $(SECONDS)) $(if $(CITIES),--city-data $(CITIES))

bench-micro: release-rocksdb ## measures single steps: apply, keys, feed, log, QUIC, sensitive words (ONLY=like: by name)
	@$(RELEASE_ENV); exec cargo bench --locked -p micro --features jemalloc --bench micro -- $(ONLY)

compare: release-rocksdb ## counts what a feed and a like cost more than at an older commit: make compare BEFORE=COMMIT (needs valgrind)
	@tests/ratchet/compare.sh $(BEFORE)

bench-depth: release-rocksdb ## measures the processor time of requests with much stored data (OBJECTS=10000,10000000, BIG=1000000, ROUNDS=, KEEP=1)
	@$(RELEASE_ENV); cargo build --release --locked -p micro --features jemalloc --bin depth
	@$(ENV); exec "$$CARGO_TARGET_DIR/release/depth" --dir $(DATA)/depth $(if $(OBJECTS),--objects $(OBJECTS)) \
		$(if $(BIG),--big $(BIG)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(filter 1,$(KEEP)),--keep)

release: release-rocksdb ## builds `yin` for servers: optimised, RocksDB inside, one file to copy
	@$(RELEASE_ENV); $(RELEASE) -p node --bin yin; deploy/smoke-test.sh "$$CARGO_TARGET_DIR/release/yin"; \
		ls -l "$$CARGO_TARGET_DIR/release/yin"

# `--test house` gives the libraries the features that the tests need. Otherwise cargo would compile tokio and
# all that depends on it a second time for the tests.
build: test-deps rocksdb ## builds every program, with the profile of the tests
	@$(ENV); $(HUGE_PAGES) cargo build --workspace --locked --bins --test house

test: test-deps rocksdb ## runs every test; ends with "N passed, N failed"
	@tests/scripts/test.sh

test-long: long-deps release ## also runs the long tests, with RocksDB and allocator of a release (three hours or more)
	@$(RELEASE_ENV); YIN_LONG=1 YIN_RELEASE="$$CARGO_TARGET_DIR/release/yin" YIN_FEATURES=node/jemalloc \
		TEST_TIMEOUT=$${TEST_TIMEOUT:-14400} tests/scripts/test.sh
	@tests/scripts/foreign-s3.sh
	@tests/stores/run.sh
	@$(MAKE) clients
	@$(MAKE) bench-micro ONLY=words
	@tests/scripts/chart-check.sh
	@$(ENV); if [ "$$(id -u)" -eq 0 ]; then tests/scripts/server-test.sh "$$CARGO_TARGET_DIR/debug/yin" && \
		tests/scripts/chart-check.sh --pods "$$CARGO_TARGET_DIR/debug/yin" && $(MAKE) distance; \
		else echo "left out: tests/scripts/server-test.sh, the chart's pods, and make distance (they need root)"; fi

foreign-s3: build ## tries common mistakes with a bucket on another project's S3 server (needs Go)
	@tests/scripts/foreign-s3.sh

stores: build ## uses S3 servers of five other projects as the bucket (needs Go, Java with Maven, and Node.js)
	@tests/stores/run.sh $(ONLY)

clients: build ## uploads with eleven HTTP libraries, and through nginx, HAProxy and Caddy
	@$(ENV); tests/clients/uploads.py --yin "$$CARGO_TARGET_DIR/debug/yin"
	@$(ENV); tests/clients/proxies.py --yin "$$CARGO_TARGET_DIR/debug/yin"

sim: build ## simulates whole clusters in one thread: make sim SEEDS=300 (FROM=, PROFILE=, SECS=)
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/sim" --seed $(or $(FROM),$$(date +%s)000) --count $(or $(SEEDS),300) \
		--profile $(or $(PROFILE),mixed) $(if $(SECS),--seconds $(SECS))

model-runs: build ## runs random histories on the state machine alone: make model-runs SEEDS=10000
	@$(ENV); exec "$$CARGO_TARGET_DIR/debug/model" --seeds $(or $(SEEDS),10000) --from $(or $(FROM),1)

chaos: build ## starts a cluster and causes faults for ten minutes; needs root (SECONDS=, HOURS=, SEED=, PROFILE=, NODES=, RATE=)
	@$(ENV); exec $(JEPSEN) chaos $(CHAOS_FLAGS) --profile $(or $(PROFILE),all) --seconds $(CHAOS_SECONDS)

chaos-profiles: build ## runs seven chaos profiles of a minute each; repeats one that proves nothing
	@$(ENV); exec tests/scripts/chaos-profiles.sh $(JEPSEN) $(CHAOS_FLAGS)

chaos-selftest: build ## tries each fault alone: it must take effect, and end when it is healed
	@$(ENV); exec $(JEPSEN) self-test --yin "$$CARGO_TARGET_DIR/debug/yin" --clip $(CLIP)

distance: build ## measures nodes in three zones that are 40 to 180 ms apart; needs root (ONLY=, PAIRS=, SECONDS=, NODES=, SEED=)
	@$(ENV); exec $(JEPSEN) distance --yin "$$CARGO_TARGET_DIR/debug/yin" --clip $(CLIP) --out $(DATA)/jepsen/distance \
		$(if $(ONLY),--only $(ONLY)) $(if $(PAIRS),--pairs $(PAIRS)) $(if $(NODES),--nodes $(NODES)) \
		$(if $(filter command line,$(origin SECONDS)),--seconds $(SECONDS)) $(if $(SEED),--seed $(SEED))

mutants: deps rocksdb ## proves that the tests find bugs: make mutants MUTANT=canary (TRIES=, ROTATE=)
	@tests/mutants/build.sh
	@$(ENV); exec "$$CARGO_TARGET_DIR/mutants/bin/mutants" --tries $(or $(TRIES),10) \
		$(if $(MUTANT),--only $(MUTANT)) $(if $(ROTATE),--rotate $(ROTATE))

lint: deps ## checks formatting, and runs clippy with warnings as errors
	@$(ENV); cargo fmt --all --check
	@$(ENV); cargo clippy --workspace --features node/tcp --all-targets --locked -- -D warnings

fmt: ## formats the Rust code
	@cargo fmt --all

# Links to private items are allowed, since these pages are only for developers of yin.
docs: deps ## builds the crates' documentation, with warnings as errors
	@$(ENV); RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" cargo doc --workspace --no-deps --locked

book: ## builds the manual in target/book; needs mdbook (YIN_SOURCE_URL=: base URL of links to the repository)
	@mdbook build docs

reference: deps rocksdb ## regenerates the manual's pages on the CLI, cluster settings, metrics and error codes
	@$(ENV); UPDATE_EXPECT=1 cargo test --workspace --locked --lib --bin yin page_is_current

check-deps: ## checks licences, banned crates, sources, unused dependencies
	@tests/scripts/check-deps.sh

check-deploy: ## checks scripts, Dockerfile, compose file, systemd unit, workflows
	@tests/scripts/check-deploy.sh

rocksdb: deps ## gets RocksDB once into ~/.cache/yin: downloads the published library, or compiles it
	@deploy/rocksdb.sh

release-rocksdb: deps
	@deploy/rocksdb.sh static

deps: ## installs missing system packages with apt-get
	@deploy/install-deps.sh

test-deps: ## also installs packages for the tests
	@deploy/install-deps.sh --tests

long-deps: ## also installs packages for the long tests
	@deploy/install-deps.sh --long

clean-data: stop ## stops the demo and deletes ./data
	rm -rf $(DATA)
