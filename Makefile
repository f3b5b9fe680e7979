# Each target calls cargo or a script. Most install missing tools first. `make help` lists the targets.
# named and nginx are in /usr/sbin, and a new cargo may be in ~/.cargo/bin.
export PATH := $(PATH):$(HOME)/.cargo/bin:/usr/sbin:/sbin
PREFIX ?= /usr/local
SEEDS ?= 1000
SECONDS ?= 60
MINUTES ?= 60

all: ## build target/release/picored
	@scripts/setup build
	cargo build --release --locked

demo: ## show a DNS failover on three test servers (EMBEDDED=1: without BIND and nginx)
	@scripts/setup $(if $(filter-out 0,$(EMBEDDED)),embedded,demo)
	cargo build --release --locked
	@scripts/demo

test: ## run all tests (see tests/README.md)
	@scripts/setup test
	@scripts/test

interop: ## test picored with real Serf agents and memberlist programs
	@scripts/setup test
	@scripts/interop

acceptance: ## test what happens to DNS records when links are cut and servers die
	@scripts/setup test
	@scripts/acceptance

soak: ## run twenty servers under random faults (MINUTES=60)
	@scripts/setup test
	@scripts/static
	@ACCEPT_SOAK_SECS=$$((60 * $(MINUTES))) PICORED_PROGRAM=$(CURDIR)/target/static/picored-$$(uname -m) \
		scripts/acceptance --ignored soak::

supervision: ## test picored under cron, systemd, runit, s6 and OpenRC
	@scripts/setup test
	@cargo test --locked --test supervision -- --test-threads=24

check: ## check formatting and lint Rust, shell and Python; run it before every commit
	@scripts/setup check
	scripts/lint
	cargo fmt --check
	cargo clippy --all-targets --locked -- -D warnings
	cargo clippy --test interop --test acceptance --test supervision --locked -- -D warnings
	cargo test --locked --test tidy

sim: ## simulate many clusters under random faults (SEEDS=1000)
	@SEEDS=$(SEEDS) scripts/sim

fuzz: ## run libFuzzer on nine targets (SECONDS=60 for each)
	@scripts/setup fuzz
	@SECONDS_EACH=$(SECONDS) scripts/fuzz

static: ## build target/static/picored-ARCH, which runs on any Linux (ARCH=aarch64 needs rustup)
	@ARCH="$(ARCH)" scripts/setup static
	@ARCH="$(ARCH)" scripts/static

dist: ## build a tar.gz and a .deb with checksums in target/dist
	@ARCH="$(ARCH)" scripts/setup dist
	@ARCH="$(ARCH)" scripts/static
	@ARCH="$(ARCH)" scripts/dist

rss: ## measure memory, CPU time, wake-ups and traffic (SOAK=864: add a day's worth of events)
	@scripts/setup test
	@scripts/static
	@scripts/rss

hot: ## measure how many pings one core answers per second
	@scripts/setup build
	@scripts/hot

scale: ## measure cost and failure detection time in larger clusters
	@scripts/setup test
	@scripts/static
	@scripts/scale

bench: ## compare picored with Serf, memberlist, keepalived and monit (QUICK=1: a short run)
	@scripts/setup bench
	@scripts/static
	@scripts/bench

failover: ## measure how soon addresses leave DNS, and count false removals (QUICK=1: a short run)
	@scripts/setup failover
	@$(if $(PICORED),,scripts/static)
	@scripts/failover

install: ## install on this machine (DESTDIR=, PREFIX=/usr/local); scripts/install HOST... uses ssh
	@scripts/install-local "$(DESTDIR)" "$(PREFIX)"

help: ## print this list
	@sed -n 's/^\([a-z]*\): ## \(.*\)/  make \1\t\2/p' Makefile | expand -t 20
	@printf '\nAdd FIGURES=tests/FIGURES.md to a target that measures, and it records its results there.\n'

.PHONY: all demo test interop acceptance soak supervision check sim fuzz static dist rss hot scale bench failover install help
