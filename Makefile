# What people call. Each target names what it needs (e2e/needs), and compiles in the cache's copy of the checkout (e2e/cached).

STRATA_CACHE ?= $(HOME)/.cache/strata
CARGO_TARGET_DIR ?= $(STRATA_CACHE)/target
export STRATA_CACHE CARGO_TARGET_DIR

BUILD := e2e/cached cargo build --locked --workspace
# What runs in pods.
PROGRAMS := strata-node strata-operator strata-load strata-follow
BINS := $(PROGRAMS:%=--bin %)
VERSION := $(shell sed -nE 's/^version = "(.+)"/\1/p' Cargo.toml)
# What users run, and what is measured. Always these packages together, whichever program is built, so that their dependencies are compiled once.
RELEASE := e2e/cached cargo build --release --locked $(PROGRAMS:%=--package %)
# For programs that generate load.
OPTIMISED := $(BUILD) --config e2e/bench/optimised.toml
# The benchmarks that run on Kubernetes.
LAB_ROWS := many_clusters old_archive scale_out set_lab_p16_plain skew split_lab split_rows_lab

# The variables on the command line.
GIVEN := $(foreach name,$(.VARIABLES),$(if $(filter command,$(origin $(name))),$(name)))
# Shells leave the ~ of DATA=~/… alone in quotes, and zsh does so anyway. Data that already lies in a folder named ~ stays in use.
DATA_FOLDER = $$(folder="$(DATA)"; [[ -e $$folder || $$folder/ != '~/'* ]] || folder=$$HOME$${folder:1}; printf %s "$$folder")

# Cargo is content with a filter that matches nothing.
SOME_RAN := { ran=; while IFS= read -r line; do echo "$$line"; [[ $$line != 'running '[1-9]* ]] || ran=1; done; [ "$$ran" ] || ! echo "no test ran: check ONLY"; }
SHELL := bash
.SHELLFLAGS := -o pipefail -c

# These targets go on using what they have compiled. Make starts again under the cache's lock, so that no other build replaces it.
HOLDERS := alerts bench bench-size conformance demo first-format fixtures image planted release siege siege-kubernetes sim upgrade
ifneq ($(if $(STRATA_LOCKED),,$(filter $(HOLDERS),$(MAKECMDGOALS))),)
.PHONY: locked $(MAKECMDGOALS)
$(MAKECMDGOALS): locked
	@:
locked:
	@e2e/cached --hold $(MAKE) --no-print-directory $(MAKECMDGOALS)
else

.DEFAULT_GOAL := help
.PHONY: help book deps build standalone image release upgrade fmt lint test test-all unit scenario demo demo-down bench bench-size sim planted siege siege-kubernetes fuzz coverage conformance clients

help: ## Show this list
	@sed -nE 's/^([a-z-]+):.*## (.*)/\1|\2/p' $(MAKEFILE_LIST) | awk -F '|' '{ printf "  make %-16s %s\n", $$1, $$2 }'

deps: ## Get missing system packages (by apt, as root); say what could not be had
	@e2e/suite --deps

build: ## Compile everything into the cache's target directory
	@e2e/needs build
	$(BUILD)

standalone: ## One node by itself, on ports 6379 and 6380, with its data in ./strata-data; or `make standalone DATA=~/data PORT=7000`
	@$(foreach name,$(filter-out DATA PORT STRATA_% CARGO_% RUST%,$(GIVEN)),echo "warning: $(name) is no setting of the node: use DATA and PORT" >&2;)
	@e2e/needs build
	$(RELEASE) --bin strata-node
	@exec "$(CARGO_TARGET_DIR)/release/strata-node" standalone $(if $(DATA),--data "$(DATA_FOLDER)") $(if $(PORT),--port "$(PORT)")

image: ## The container image of node, operator and tools, as an archive for `docker load` and `kind load image-archive`
	@e2e/needs build image
	$(RELEASE) $(BINS)
	@e2e/lab/lab image strata:$(VERSION) --out "$(CURDIR)/target/strata-$(VERSION).tar" --debug-out "$(CURDIR)/target/strata-debug-$(VERSION).tar.gz" $(foreach program,$(PROGRAMS),--binary "$(CARGO_TARGET_DIR)/release/$(program)")

release: ## Images for amd64 and arm64, charts, manifests, the kubectl plugin, checksums and notes: `make release REPOSITORY=…`, `DRAFT=1` to try it
	@e2e/needs build helm image
	@e2e/release

.PHONY: installed
installed: ## Install outside the checkout as the guide says, and use it: the files of `make release` in `OUT`, and `cargo install`; `ONLY=packages` or `ONLY=source`
	@e2e/needs build redis $(if $(filter source,$(ONLY)),,lab)
	@e2e/installed $(ONLY)

upgrade: ## Upgrade from an older build and roll back, under load: `make upgrade FROM=REF`, or `STRATA_OLD_BIN=FOLDER` for prebuilt programs
	@e2e/needs build go
	@e2e/needs lab || echo "the half on Kubernetes will be skipped"
	@e2e/upgrade $(FROM)

.PHONY: fixtures
fixtures: ## Store data written by a release, for all later builds to open: `make fixtures NAME=1.2.0 BIN=FOLDER`, `LEVELS="1 2"` for more than its newest level
	@e2e/needs build scenarios
	@e2e/fixtures/write "$(NAME)" "$(BIN)" $(LEVELS)

book: ## The documentation as HTML, in target/book; needs mdbook
	@command -v mdbook >/dev/null || { echo "mdbook is missing: cargo install mdbook"; exit 1; }
	mdbook build docs

fmt: ## Format Rust and Go
	cargo fmt --all
	git ls-files -z '*.go' | xargs -0 --no-run-if-empty gofmt -w

lint: ## The gates that run no program of ours: format, shell, Python, JavaScript and Ruby, licences, tidy, clippy, the simulation without RocksDB and S3
	@e2e/suite lint

test: ## The quick tier: unit tests, and some seeds and scenarios of every feature; needs neither root nor Kubernetes
	@e2e/suite quick

test-all: ## Every gate and every test; those on Kubernetes need root
	@e2e/suite

unit: ## Unit tests of one crate: `make unit CRATE=kv ONLY=glob`; without `CRATE`, of all
	@e2e/needs build
	@e2e/cached cargo test --locked $(if $(CRATE),--package strata-$(CRATE:strata-%=%),--workspace) --lib -- $(ONLY) | $(SOME_RAN)

scenario: ## Scenarios over real processes, by parts of their names: `make scenario ONLY=restore::`
	@e2e/needs build scenarios
	@ulimit -n "$$(ulimit -Hn)"; e2e/cached cargo test --locked --workspace --test processes -- $(ONLY) | $(SOME_RAN)

sim: ## Seeds of the simulation: `make sim SEEDS=1000`, from `SEED_BASE=…` on; `SEED=…` tells one, `SCHEDULE=FILE` plays a kept one, `OPERATORS=1` has operators in all
	@e2e/needs build go
	$(BUILD) --bin strata-sim
	@exec "$(CARGO_TARGET_DIR)/debug/strata-sim" $(if $(SCHEDULE),replay "$(SCHEDULE)",$(if $(SEED),tell --seed "$(SEED)" $(if $(OPERATORS),--operators),run $(if $(OPERATORS),--operators) $(if $(SLABS),--slabs) $(if $(TRANSACTIONS),--transactions) $(if $(LOAD_MOVES),--load-moves) $(if $(STANDBYS),--standbys) --seeds $(or $(SEEDS),100) $(if $(SEED_BASE),--seed-base "$(SEED_BASE)")))

.PHONY: trials
trials: ## Repeat the scenarios in which processes crash, with fresh seeds: `make trials TRIALS=6`, or `ONLY=restore` for others
	@e2e/needs build scenarios
	@ulimit -n "$$(ulimit -Hn)"; STRATA_TRIALS=$(or $(TRIALS),6) exec e2e/cached cargo test --locked --workspace --test processes -- $(or $(ONLY),crashes)

planted: ## Break rules of the nodes on purpose, one by one: each must be found within 1,000 seeds
	@e2e/needs build go
	$(BUILD) --features strata-sim/planted --bin strata-sim
	@exec "$(CARGO_TARGET_DIR)/debug/strata-sim" planted $(PLANTED)

siege: ## Real processes under all faults: `make siege MINUTES=30`, `SEED=…` for the same schedule again
	@e2e/needs build go faults
	$(OPTIMISED) --bin strata-node --bin strata-siege
	@ulimit -n "$$(ulimit -Hn)"; exec "$(CARGO_TARGET_DIR)/debug/strata-siege" --minutes $(or $(MINUTES),30) $(if $(SEED),--seed $(SEED)) $(SIEGE)

siege-kubernetes: ## A cluster on a real Kubernetes under all faults: `make siege-kubernetes MINUTES=20`, `SEED=…` for the same schedule again
	@e2e/needs build lab
	$(OPTIMISED) $(BINS) --bin strata-siege
	@ulimit -n "$$(ulimit -Hn)"; exec "$(CARGO_TARGET_DIR)/debug/strata-siege" --kubernetes --minutes $(or $(MINUTES),20) $(if $(SEED),--seed $(SEED)) $(SIEGE)

.PHONY: alerts
alerts: ## Each fault on a Kubernetes fires its alert, and quiet minutes fire none; an hour, or `make alerts ONLY=disk,quiet MINUTES=5`
	@e2e/needs build test lab
	$(OPTIMISED) $(BINS) --bin strata-alerts
	@ulimit -n "$$(ulimit -Hn)"; exec "$(CARGO_TARGET_DIR)/debug/strata-alerts" $(if $(ONLY),--only $(ONLY)) $(if $(MINUTES),--minutes $(MINUTES))

coverage: ## The share of lines that seeds of the simulation alone come to: `make coverage SEEDS=1000`
	@e2e/needs build go
	@e2e/coverage $(or $(SEEDS),1000)

conformance: ## Redis's own tests of strings, hashes and keys, against a standalone node; `UNIT=type/string` names others, `COLD=1` keeps every row in the bucket, `SHARDED=1` takes a cluster of 16 shards
	@e2e/needs build conformance $(if $(COLD),go)
	$(BUILD) $(if $(COLD),--example all_cold,--bin strata-node)
	@$(if $(SHARDED),STRATA_CONFORMANCE_UNITS="$(UNIT)" STRATA_SCENARIO_SECONDS=1000 e2e/cached cargo test --locked --workspace --test processes -- --nocapture the_tests_of_redis,e2e/conformance $(UNIT))

clients: ## redis-py, go-redis, Jedis, Lettuce and ioredis while leaders change, then Celery, BullMQ, Sidekiq and node-redis; needs Node.js, Maven and Ruby, too
	@e2e/needs build scenarios clients
	e2e/clients/install "$(STRATA_CACHE)/clients"
	STRATA_CLIENTS="$(STRATA_CACHE)/clients" e2e/cached cargo test --locked --workspace --test processes libraries

.PHONY: peers
peers: ## Newer commands, ACL rules and migrations against Redis 7.2, Redis 8.8, Valkey 9.1 and Kvrocks; needs micromamba
	@e2e/needs build scenarios
	@e2e/cached e2e/peers/run

.PHONY: first-format
first-format: ## Copy data of record format 1 into today's node: `make first-format OLD_NODE=FILE`, with strata-node of commit 9cd2970
	@e2e/needs build redis
	$(BUILD) $(BINS)
	@e2e/first-format/run "$(OLD_NODE)" "$(CARGO_TARGET_DIR)/debug"

.PHONY: stores
stores: ## The archive's scenarios against MinIO and SeaweedFS (needs micromamba), or imitations: `make stores STORES="gcs r2 no-crc32" ONLY=restore::`
	@e2e/needs build scenarios
	@e2e/cached e2e/stores/run $(ONLY)

fuzz: ## libFuzzer over every decoder in turn, or over one: `make fuzz TARGET=records SECONDS=600`
	@e2e/needs build
	@e2e/fuzz/run $(or $(SECONDS),60) $(TARGET)

demo: ## A cluster on a real Kubernetes on this machine, that outlives everything but its bucket
	@e2e/needs build lab
	$(BUILD) $(BINS) --bin strata-demo
	@ulimit -n "$$(ulimit -Hn)"; exec "$(CARGO_TARGET_DIR)/debug/strata-demo"

demo-down: ## End what `make demo` left running, and leave nothing of it
	e2e/lab/lab down demo
	rm -rf "$(STRATA_CACHE)/demo"

bench: ## Ratios to etcd and redis-server, in turn on one disk; `BENCH="--help"` lists rows and settings
	@e2e/needs build go redis $(if $(filter $(LAB_ROWS),$(BENCH)),lab)
	e2e/lab/lab build etcd
	$(RELEASE) --bin strata-node --bin strata-load --bin strata-follow
	$(OPTIMISED) $(BINS) --bin strata-bench
	@ulimit -n "$$(ulimit -Hn)"; STRATA_FOLLOW_BIN="$${STRATA_FOLLOW_BIN:-$(CARGO_TARGET_DIR)/release/strata-follow}" STRATA_LOAD_BIN="$${STRATA_LOAD_BIN:-$(CARGO_TARGET_DIR)/release/strata-load}" STRATA_NODE_BIN="$${STRATA_NODE_BIN:-$(CARGO_TARGET_DIR)/release/strata-node}" exec "$(CARGO_TARGET_DIR)/debug/strata-bench" --etcd "$$(e2e/lab/lab bin)/etcd-3.6" $(BENCH)

bench-size: ## 100 million rows under a memory limit, beside Kvrocks; takes hours and needs root; `BENCH="--help"` lists rows and sizes
	@e2e/needs build go redis
	$(RELEASE) --bin strata-node
	$(OPTIMISED) $(BINS) --bin strata-bench
	@ulimit -n "$$(ulimit -Hn)"; STRATA_NODE_BIN="$${STRATA_NODE_BIN:-$(CARGO_TARGET_DIR)/release/strata-node}" exec "$(CARGO_TARGET_DIR)/debug/strata-bench" size $(BENCH)

endif
