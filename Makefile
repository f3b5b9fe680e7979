# Each target calls cargo or a script. Most install missing tools first. `make help` lists the targets.
# named and nginx are in /usr/sbin, and rustup's Rust comes before an older one of the system.
export PATH := $(HOME)/.cargo/bin:$(PATH):/usr/sbin:/sbin
PREFIX ?= /usr/local
SEEDS ?= 1000
SECONDS ?= 60
MINUTES ?= 60
check test test-share proof test-long yardstick month search picture quick handlers servers certificates systemd systems interop acceptance soak \
supervision arm rss: \
	export RUSTC_WRAPPER ?= $(CURDIR)/scripts/dev/rustc-for-tests
.DEFAULT_GOAL := all

##@ Start here

demo: ## show a DNS failover on three test servers (EMBEDDED=1: without BIND and nginx)
	@scripts/dev/setup $(if $(filter-out 0,$(EMBEDDED)),embedded,demo)
	@echo 'demo: compiling picored takes 1 to 2 minutes the first time, and the demo one more'
	cargo build --profile demo --locked
	@ln -sf picored target/demo/picored-dns
	@scripts/dev/demo

test: ## run the unit tests, and a failover with real sshd, nginx and BIND
	@scripts/dev/setup build
	@scripts/dev/test

proof: ## run the lints, the simulator, and a test with each real program, in an hour (see tests/README.md)
	@scripts/dev/setup test
	@scripts/dev/setup check
	@CI=true scripts/dev/test --proof

help: ## print this list
	@sed -n -e 's/^##@ \(.*\)/\n\1/p' -e 's/^\([a-z-]*\): ## \(.*\)/  make \1\t\2/p' Makefile | expand -t 20
	@printf '\nAdd FIGURES=tests/FIGURES.md to a target that measures, and it records its results there.\n'

##@ Build and install

all: ## build picored in target/release
	@scripts/dev/setup build
	cargo build --release --locked

static: ## build the program for any Linux, in target/static (ARCH=aarch64: for ARM)
	@ARCH="$(ARCH)" scripts/dev/setup static
	@ARCH="$(ARCH)" scripts/dev/static

dist: ## build the program, a tar.gz and a .deb for x86_64 and ARM, and the operator's archive, in target/dist (ARCH=: one pair)
ifeq ($(ARCH),)
	@scripts/dev/dist-all
else
	@ARCH="$(ARCH)" scripts/dev/setup dist
	@ARCH="$(ARCH)" scripts/dev/static
	@ARCH="$(ARCH)" scripts/dev/dist
endif

install: ## install on this machine (DESTDIR=, PREFIX=/usr/local); scripts/install HOST... uses ssh
	@scripts/install-local "$(DESTDIR)" "$(PREFIX)"

##@ While you work

check: ## check formatting and lint Rust, shell and Python; run it before every commit
	@scripts/dev/setup check
	@scripts/dev/check
	cargo test --locked --test tidy

quick: ## run the tests that need no other programs and no waiting
	@scripts/dev/setup build
	@SEEDS=1 scripts/dev/test --lib --test tidy --test formats --test fuzz --test bounds --test sim \
		-- --skip behaviour::

test-share: ## run what CI adds to make test: upgrades, the simulator, and this commit's share of the proof (SHARE=3: another)
	@scripts/dev/setup test
	@scripts/dev/test --share $(SHARE)

test-all: ## run the tests for a release, in over three hours (PARTS="arm systemd": only those targets)
	@scripts/dev/test-all $(PARTS)

##@ Test one part

handlers: ## test the shipped handlers
	@scripts/dev/setup test
	@scripts/dev/test --test handlers

servers: ## test install, deploy, the hand-over and the standby on test servers (ONLY=standby:: for one part)
	@scripts/dev/setup test
	@scripts/dev/static
	@scripts/dev/test --test servers -- $(ONLY)

acceptance: ## test what happens to DNS records when links are cut and servers die
	@scripts/dev/setup test
	@scripts/dev/acceptance

interop: ## test picored with real Serf agents and memberlist programs
	@scripts/dev/setup test
	@scripts/dev/interop

supervision: ## test picored under cron, systemd, runit, s6 and OpenRC
	@scripts/dev/setup test
	@cargo test --locked --test supervision -- --test-threads=$$((12 * $$(nproc)))

certificates: ## move a site from one server to three, and renew its certificates 45 times with each web server
	@scripts/dev/setup test
	@scripts/dev/static
	@RENEWALS=5 cargo test --locked --test servers certificates:: -- --include-ignored --test-threads=4

systemd: ## walk through the first cluster, the drill, a reboot and an upgrade, on servers with systemd
	@scripts/dev/setup test
	@scripts/dev/static
	@cargo test --locked --test servers -- first_cluster::systemd:: without_engine:: web_updates:: --ignored --test-threads=2

systems: ## test on Debian 13, with the newest web servers, OpenSSH and PostgreSQL, and on a mix (KINDS=debian-13, newest or mixed)
	@scripts/dev/setup test
	@scripts/dev/setup systems
	@scripts/dev/static
	@scripts/dev/systems $(KINDS)

arm: ## test the ARM build with qemu, alone and in a cluster with x86_64
	@ARCH=x86_64 scripts/dev/setup test
	@ARCH=aarch64 scripts/dev/setup static
	@ARCH=x86_64 scripts/dev/static
	@ARCH=aarch64 scripts/dev/static
	@scripts/dev/arm

test-long: ## upgrade sites behind Caddy, change an address ten times, follow a pool in containers, copy a busy site 1,000 times, and simulate each pair of features and a month of thirty unsteady servers
	@scripts/dev/setup test
	@scripts/dev/static
	@scripts/dev/test --test servers --test sim -- \
		--ignored caddy_loses_no_request nginx_follows_a_member_of_a_pool caddy_follows_a_member_of_a_pool a_pair_lives_through_ten_changes_with_nginx a_pair_lives_through_ten_changes_with_caddy a_month_costs_less_than_the_best_server_loses each_pair_of_features_is_judged many_copies_of_a_busy_site_leave_the_standbys_database_small

yardstick: ## compare the losses in 1,000 simulated histories with those on record (UPDATE=1: record them)
	@scripts/dev/setup build
	@scripts/dev/test --test sim -- --ignored yardstick

month: ## compare the losses in a simulated month of outages with those of an ideal watcher
	@scripts/dev/setup build
	@scripts/dev/test --test sim -- --ignored month

##@ Search for faults

sim: ## simulate many clusters under random faults (SEEDS=1000)
	@SEEDS=$(SEEDS) scripts/dev/sim

search: MINUTES = 15
search: ## run the simulator's random searches from new seeds (MINUTES=15; FIRST=: from that seed)
	@scripts/dev/setup build
	@scripts/dev/sim --minutes $(MINUTES)

fuzz: ## run libFuzzer on nine targets (SECONDS=60 for each)
	@scripts/dev/setup fuzz
	@SECONDS_EACH=$(SECONDS) scripts/dev/fuzz

soak: ## run twenty servers under random faults (MINUTES=60)
	@scripts/dev/setup test
	@scripts/dev/static
	@ACCEPT_SOAK_SECS=$$((60 * $(MINUTES))) PICORED_PROGRAM=$(CURDIR)/target/static/picored-$$(uname -m) \
		scripts/dev/acceptance --ignored soak::

##@ Measure

rss: ## measure memory, CPU time, wake-ups and traffic (SOAK=864: add a day's worth of events)
	@scripts/dev/setup test
	@scripts/dev/static
	@scripts/dev/rss

failover: ## measure how soon addresses leave DNS, and count false removals (QUICK=1: a short run)
	@scripts/dev/setup failover
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/failover

visitors: ## measure which requests of real clients fail (QUICK=1: short; PARTS=rush, flaky, table, hour, application, costs or standby)
	@scripts/dev/setup visitors
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/visitors $(PARTS)

bench: ## compare picored with Serf, memberlist, keepalived and monit (QUICK=1: short; KINDS=readme: one part)
	@scripts/dev/setup bench
	@scripts/dev/static
	@scripts/dev/bench

many: ## measure up to 64 sites on three servers, and up to 256 servers (PARTS=sites or servers)
	@scripts/dev/setup failover
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/many $(PARTS)

pool: ## count the failed requests at 50 unsteady servers, while 10 are added and 10 removed (QUICK=1: short)
	@scripts/dev/setup test
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/pool

churn: ## measure the CPU time of one node among up to 1,000 that change, beside memberlist's (SIZES=)
	@scripts/dev/setup test
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/churn

scale: ## measure cost and failure detection time in larger clusters
	@scripts/dev/setup test
	@scripts/dev/static
	@scripts/dev/scale

providers: ## measure failovers at five DNS providers, under their rate limits (PROVIDERS=, SITES=)
	@scripts/dev/setup test
	@$(if $(PICORED),,scripts/dev/static)
	@scripts/dev/providers

hot: ## measure how many pings one core answers per second
	@scripts/dev/setup build
	@scripts/dev/hot

picture: ## take the manual's picture of the status page again
	@scripts/dev/setup test
	@cargo test --locked --test handlers picture:: -- --ignored

.PHONY: all demo test test-share proof test-all test-long yardstick month search picture quick handlers servers certificates systemd systems interop acceptance soak supervision arm check sim fuzz static dist rss hot churn scale bench failover visitors many pool providers install help
