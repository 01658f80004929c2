# The commands of the project. `make help` lists them, and CONTRIBUTING.md has the details.

PACKAGES       := libssl-dev zlib1g-dev libnghttp2-dev liblmdb-dev libyaml-dev libjs-dygraphs python3
CONSOLE_PACKAGES := chromium chromium-driver python3-selenium python3-pil fonts-inter libfaketime
TEST_PACKAGES  := etcd-client nghttp2-client openssl python3-pip python3-yaml curl iproute2 procps age sqlite3 \
    libfaketime strace
HOST_PACKAGES  := mmdebstrap systemd-container openssh-client
REFERENCE      := .build/reference

# There are three builds. Each has one directory and one set of flags, so no command makes another compile again.
RELEASE := .build/release
DEV     := .build-dev/debug
QUICK   := .build-quick/debug

comma := ,
joined = $(subst $() ,$1,$(strip $2))

# SwiftPM passes the defines of package traits in the order of a set. Without this every second build compiles
# swift-protobuf, and all that imports it, again. Only the compiler gets it: servers and tests keep random hashing.
SWIFT_BUILD := SWIFT_DETERMINISTIC_HASHING=1 swift build

# ARCH=arm64 on an x86 host is a cross build, with a toolchain and a directory of its own.
HOST_ARCH := $(patsubst x86_64,amd64,$(patsubst aarch64,arm64,$(shell uname -m)))
ARCH      := $(HOST_ARCH)
ifeq ($(ARCH),$(HOST_ARCH))
SCRATCH       := .build
RELEASE_BUILD := $(SWIFT_BUILD)
else ifeq ($(HOST_ARCH) $(ARCH),amd64 arm64)
$(if $(filter-out build package image,$(or $(MAKECMDGOALS),run)),$(error ARCH=arm64 works here with build, package and image))
SCRATCH       := .build-arm64
RELEASE_BUILD := SWIFT_DETERMINISTIC_HASHING=1 ./packaging/arm64-swift build
CROSS_CFLAGS  := -DCROSS_BUILD --target=aarch64-linux-gnu --sysroot=$(SCRATCH)/target
CROSS_TOOLS   := qemu-user-static binutils-aarch64-linux-gnu
else
$(error ARCH=$(ARCH) cannot be built on $(HOST_ARCH); the only cross build is arm64 on amd64)
endif

.PHONY: libraries screenshots run build install package image cluster kubernetes check test upgrade test-programs downloads format lint bench bench-program bench-cluster conformance soak fuzz reference clean

# Swift's runtime is linked in: the programs need only libraries that distributions have.
# SMALL lets the linker drop unused functions and symbols, and merge equal functions. Line tables suffice for backtraces.
SMALL := $(addprefix -Xswiftc ,-use-ld=lld $(addprefix -Xfrontend ,-gline-tables-only -function-sections -internalize-at-link)) \
    $(addprefix -Xlinker ,--no-export-dynamic --icf=all -O2 --build-id=sha1)
# PORTABLE lets the programs start on a bare host with glibc 2.34. It has no -z pack-relative-relocs, which needs 2.36.
LINK     := $(CURDIR)/$(SCRATCH)/link
REPLACED := open hypot hypotf _ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE
PORTABLE := $(addprefix -Xlinker ,-L $(LINK) $(LINK)/replacements.o $(addprefix --wrap=,$(REPLACED)))
# The Cortex-A53 of a Raspberry Pi 3 can load from a wrong address after certain instructions (erratum 843419).
ifeq ($(ARCH),arm64)
PORTABLE += -Xlinker --fix-cortex-a53-843419
endif
# Swift's run-time checks for overlapping accesses to a variable cost 5 % of a cluster's CPU time. Debug builds keep them.
FAST := -Xswiftc -enforce-exclusivity=unchecked
# With more jobs than cores, the long chain of SwiftNIO's modules does not wait behind the others.
JOBS  := --jobs $(shell expr $$(nproc) + 2)
DEBUG := $(JOBS) --disable-index-store -debug-info-format none -Xswiftc -use-ld=lld
# Compiling each module as a whole takes a third less time, but an edit then compiles all of its module again.
WHOLE := $(addprefix -Xswiftc ,-whole-module-optimization -disable-batch-mode -no-emit-module-separately-wmo -num-threads 2 \
    -Xfrontend -disable-llvm-verify)

RELEASE_COMMAND := $(RELEASE_BUILD) -c release $(JOBS) --static-swift-stdlib $(FAST) $(SMALL) $(PORTABLE)
BUILD.release := MARTLET_BUILD=release ./scripts/build $(SCRATCH)/release env $(RELEASE_COMMAND)
BUILD.dev     := MARTLET_BUILD=dev ./scripts/build $(DEV) env $(SWIFT_BUILD) --scratch-path .build-dev $(DEBUG) $(WHOLE)
BUILD.quick   := ./scripts/build $(QUICK) env $(SWIFT_BUILD) --scratch-path .build-quick $(DEBUG)
# $(call programs,BUILD,NAMES) builds these programs. $(call tests,BUILD,NAMES,PROGRAMS) builds these test targets, and then the
# programs, under the same variables: SwiftPM compiles all manifests again for each new environment.
# `--build-tests` would also build the programs of all packages, protobuf's compiler among them.
programs = @MARTLET_PROGRAMS=$(call joined,$(comma),$2) $(BUILD.$1) --target ChosenPrograms
tests    = @export MARTLET_TESTS=$(call joined,$(comma),$2) MARTLET_PROGRAMS=$(call joined,$(comma),$3); \
    $(BUILD.$1) --product martletPackageTests $(if $(strip $3),&& $(BUILD.$1) --target ChosenPrograms)

# `run` and `cluster` share the build of `test`. OPTIMISED=1 gives them the release build.
OPTIMISED :=
RUN_FROM  := $(if $(OPTIMISED),$(RELEASE),$(DEV))
RUN_BUILD := $(if $(OPTIMISED),build,dev-build)

run: $(RUN_BUILD)
	@./scripts/start $(RUN_FROM)

.PHONY: help
help:
	@cat scripts/make-help.txt

.PHONY: dev-build
dev-build: libraries
	$(call programs,dev,martlet martletctl)

build: libraries $(LINK)/replacements.o
	$(call programs,release,martlet martletctl)

# The programs of the package. The tests start these.
.PHONY: shipped
shipped: libraries $(LINK)/replacements.o
	$(call programs,release,martlet martletctl martlet-bench)

# The server embeds the console's plot library. SwiftPM does not notice that a missing one has been installed.
EMBEDDER := Sources/Server/CConsolePage/files.c
libraries:
	@./scripts/dependencies --swift $(PACKAGES)
	@find /usr/share/javascript/dygraphs/dygraph.min.js -cnewer $(EMBEDDER) -exec touch $(EMBEDDER) \;

# The linker finds three libraries in $(LINK) first, where a line of text leads it to the static one.
# SwiftPM does not know these inputs, so the programs are removed for it to link them again.
$(LINK)/replacements.o: packaging/link/replacements.c | libraries
	@$(if $(CROSS_CFLAGS),./packaging/arm64-swift --prepare)
	@mkdir -p $(LINK)
	@for name in lmdb nghttp2 yaml; do echo "INPUT(-l:lib$$name.a)" >$(LINK)/lib$$name.so; done
	@rm -f $(addprefix $(SCRATCH)/release/,martlet martletctl martlet-bench martlet-conformance)
	clang $(CROSS_CFLAGS) -O2 -Wall -fPIC -fno-builtin -ffunction-sections -c $< -o $@

PREFIX := /usr/local
install: shipped
	install -D -m 0755 -t $(DESTDIR)$(PREFIX)/bin $(addprefix $(RELEASE)/,martlet martletctl martlet-bench)

# A Debian package, a tarball and an image in .build/packages, or from a cross build in .build-arm64/packages.
package: shipped
	@./scripts/dependencies build-essential debhelper help2man python3 $(CROSS_TOOLS)
	@./packaging/package $(SCRATCH)/packages $(ARCH)

.PHONY: conformance-program
conformance-program: libraries $(LINK)/replacements.o
	$(call programs,release,martlet-conformance)

# The conformance suite with its cases, as a Debian package and a tarball in .build/packages/conformance.
.PHONY: package-conformance
package-conformance: conformance-program
	@./scripts/dependencies dpkg-dev binutils
	@./packaging/package-conformance $(RELEASE)/martlet-conformance .build/packages/conformance

image: build
	@./scripts/dependencies umoci skopeo libcurl4 ca-certificates $(CROSS_TOOLS)
	@./packaging/image $(SCRATCH)/packages $(ARCH)

# All files of a download, and their checksums, in .build/download. ARCHES=amd64 leaves the cross build out.
# DOWNLOAD_URL=URL and IMAGE=REGISTRY/NAME tell install.sh and the chart where the release will be published.
ARCHES := amd64 arm64
.PHONY: release
release: libraries site
	./packaging/pin-dependencies
	for arch in $(ARCHES); do $(MAKE) --no-print-directory package image ARCH=$$arch || exit; done
	@$(MAKE) --no-print-directory package-conformance
	./packaging/pin-dependencies --check
	./packaging/collect-release .build/download $(ARCHES)

# This machine's packages and image from the pinned dependencies, after the conformance suite and the k3s in K3S have run
# on those very files. The release workflow publishes the results of an amd64 and an arm64 runner.
.PHONY: release-candidate
release-candidate: libraries
	@test -x "$(K3S)" || { echo "name a k3s binary: make release-candidate K3S=PATH"; exit 2; }
	./packaging/pin-dependencies
	@$(MAKE) --no-print-directory all-packages
	./packaging/pin-dependencies --check
	{ swift --version 2>&1; clang --version | sed -n 1p; } >.build/packages/martlet-compilers-linux-$(ARCH).txt
	./packaging/check-packages .build/packages
	@$(MAKE) --no-print-directory --assume-old=package --assume-old=image test-k3s

# Checks the files in .github/workflows.
.PHONY: lint-workflows
lint-workflows:
	@./scripts/conda-install .build/actionlint actionlint
	.build/actionlint/bin/actionlint .github/workflows/*.yml

# Three members with TLS on loopback. CHECK=1 writes and reads once and stops.
cluster: $(RUN_BUILD)
	@./scripts/dependencies openssl $(if $(CHECK),etcd-client)
	@./scripts/cluster --bin $(RUN_FROM) $(if $(CHECK),--check)

# A Kubernetes control plane on loopback. MEMBERS=3 gives it a cluster with TLS. CHECK=1 tries it once and stops.
MEMBERS := 1
kubernetes: build
	@./scripts/dependencies openssl python3
	@./scripts/kubernetes --members $(MEMBERS) $(if $(CHECK),--check)

# The directory of a test target is its group. Groups run one after another, so that tests that compute do not slow down those
# that wait for sockets, processes and disks.
group = $(notdir $(wildcard Tests/$1/*Tests))
# `test` runs these groups.
UNITS       := $(call group,Units)
COMPUTING   := $(call group,Computing)
FIRST_STEPS := $(call group,FirstSteps)
# `test-servers` runs these.
NETWORK := $(call group,Network)
SUITES  := $(call group,Suites)
SERVERS := $(call group,Servers)

only = --filter '^($(call joined,|,$1))\.'
TOOLS := MARTLET_MINIO=$(CURDIR)/.build/minio/bin/minio MARTLET_REFERENCE=$(CURDIR)/$(REFERENCE)
TEST  := env MARTLET_BIN=$(RELEASE) $(TOOLS) ./scripts/test
# $(STEP) NAME COMMAND prints the command's time, and adds it to the table of `test-all`.
STEP  := ./scripts/step

# All tiers, or those in TIERS, with their times.
TIERS := lint test-system test test-servers
.PHONY: test-all test-servers test-system
test-all:
	@./scripts/tiers $(TIERS)

# One debug build, all tests without a server, the conformance suite, and the README's commands on one member and on three.
test:
	@$(STEP) "build: test" $(MAKE) --no-print-directory test-build
	@./scripts/dependencies openssl
	@$(STEP) units ./scripts/test units --no-parallel $(call only,$(UNITS))
	@$(STEP) computing ./scripts/test computing $(call only,$(COMPUTING))
	@MARTLET_BIN=$(DEV) $(STEP) first-steps ./scripts/test first-steps $(call only,$(FIRST_STEPS))

.PHONY: test-build
test-build: libraries
	$(call tests,dev,$(COMPUTING) $(UNITS) $(FIRST_STEPS),martlet martletctl martlet-simulate)

# The format, and the tests that need no server.
check: format test-build
	@./scripts/test units --no-parallel $(call only,$(UNITS))
	@./scripts/test computing $(call only,$(COMPUTING))

# Only the test targets in T, such as T=MVCCTests,WatchTests, and of those the tests whose names match ONLY. The build is
# incremental and unoptimised. Tests that start servers get the programs of that build.
CHOSEN  := $(subst $(comma), ,$(T))
STARTED := $(if $(filter $(NETWORK) $(SUITES) $(SERVERS) $(FIRST_STEPS),$(CHOSEN)),martlet martletctl) \
    $(if $(filter ConformanceTests,$(CHOSEN)),martlet-conformance) \
    $(if $(filter BenchCommandTests,$(CHOSEN)),martlet-bench) \
    $(if $(filter SimulatorTests,$(CHOSEN)),martlet-simulate)
.PHONY: quick quick-build
quick: quick-build
	@MARTLET_TEST_BUILD=$(QUICK) MARTLET_BIN=$(QUICK) $(TOOLS) ./scripts/test quick $(if $(ONLY),--filter '$(ONLY)')

quick-build: libraries
	$(if $(T),,$(error name a test target, as in make quick T=MVCCTests))
	$(if $(wildcard $(CHOSEN:%=Tests/*/%)),,$(error there is no test target $(T)))
	$(call tests,quick,$(CHOSEN),$(STARTED))

# The optimised server under real clients, beside etcd, and on failing disks. Downloads wait, so they run beside the build.
test-servers: libraries
	@$(STEP) "build: test-servers" $(MAKE) --no-print-directory --jobs 2 test-programs server-downloads
	@$(STEP) surface ./scripts/surface check $(RELEASE)
	@$(STEP) link $(MAKE) --no-print-directory test-link
	@$(MAKE) --no-print-directory --jobs 3 --output-sync=target test-network test-suites test-conformance
	@$(STEP) servers $(MAKE) --no-print-directory --keep-going $(SERVERS)
	@$(STEP) "make cluster" ./scripts/cluster --check
	@$(STEP) trace ./scripts/test-trace
	@$(STEP) "build: make run" $(MAKE) --no-print-directory dev-build
	@MARTLET_DOWNLOADS=none $(STEP) "make run" ./scripts/test-installation --pattern last_readme.py

# A test's time limit includes its wait for the others of the same run, so each of these targets has a run of its own.
.PHONY: $(SERVERS)
$(SERVERS):
	@$(TEST) $@ $(call only,$@) $(if $(MARTLET_SOAK),$(NOT_AGAIN))

# The network's tests run one at a time, and the conformance suite mostly waits, so these three run side by side.
CONFORM := $(RELEASE)/martlet-conformance --server-command $(RELEASE)/martlet --cases conformance/cases --quiet \
    --strict-watches
.PHONY: test-network test-suites test-conformance
test-network:
	@$(STEP) network $(TEST) network --no-parallel $(call only,$(NETWORK))

test-suites:
	@$(STEP) suites $(TEST) suites $(call only,$(SUITES))

test-conformance:
	@$(STEP) conformance $(CONFORM) --no-slow --duration 10

# The packages and the image on booted hosts, the console in a browser, lives, and real control planes.
test-system: libraries
	@$(STEP) downloads $(MAKE) --no-print-directory downloads & \
	    $(STEP) "build: the packages" $(MAKE) --no-print-directory all-packages; status=$$?; wait $$! && exit $$status
	@$(MAKE) --no-print-directory --jobs 2 --output-sync=target test-installation test-operation

.PHONY: all-programs all-packages
all-programs: libraries $(LINK)/replacements.o
	$(call programs,release,martlet martletctl martlet-bench martlet-conformance)

all-packages: all-programs
	@$(MAKE) --no-print-directory $(addprefix --assume-old=,build shipped conformance-program) \
	    package image package-conformance

# scripts/tiers builds these while the tests of `test-system` wait.
.PHONY: all-tests
all-tests: libraries
	$(call tests,dev,$(call group,*),martlet martletctl martlet-simulate)

.PHONY: server-downloads
server-downloads: reference
	@./scripts/dependencies $(TEST_PACKAGES)
	@./scripts/clients .build/clients
	@./scripts/conda-install .build/minio minio-server

downloads: reference
	@./scripts/dependencies $(TEST_PACKAGES) $(HOST_PACKAGES) $(CONSOLE_PACKAGES)
	@./scripts/kubernetes --prepare
	@if ./scripts/rights mounts; then ./scripts/test-installation --prepare; fi

# These two mostly wait, and the first has namespaces of its own, so they run side by side.
.PHONY: test-installation test-operation
test-installation:
	./scripts/test-installation

test-operation:
	@$(STEP) console ./scripts/test-console
	@$(STEP) "lives of members" $(MAKE) --no-print-directory fixed-lives
	@$(STEP) "control plane" ./scripts/kubernetes --members 3 --check
	@$(STEP) undelete ./scripts/test-undelete
	@$(STEP) manifests ./scripts/test-manifests
	@$(STEP) "lives of hosts" $(MAKE) --no-print-directory fixed-host-lives

# The tests that use the stand-in for k3s, with a real program in its place.
.PHONY: test-k3s
test-k3s: package image
	@test -x "$(K3S)" || { echo "name a k3s program: make test-k3s K3S=PATH"; exit 2; }
	@./scripts/dependencies $(TEST_PACKAGES) $(HOST_PACKAGES) containerd
	K3S=$(abspath $(K3S)) ./scripts/test-k3s

# The Helm chart under a real kubelet and CoreDNS, beginning with the released chart.
.PHONY: test-chart
test-chart: image package server-downloads
	@./scripts/dependencies $(HOST_PACKAGES)
	MARTLET_PODS=1 ./scripts/test-installation --pattern pods_chart.py

# Swift's thread pool, linked like the programs, outlives a moment without file descriptors.
.PHONY: test-link
test-link: $(LINK)/replacements.o
	swiftc -static-stdlib -use-ld=lld $(PORTABLE) Tests/Support/Link/StarvedPool.swift -o $(LINK)/starved-pool
	$(LINK)/starved-pool

# Lives mostly wait, so three run side by side.
LIVES := fixed-lives.txt
.PHONY: fixed-lives fixed-host-lives
fixed-lives:
	@if ./scripts/rights namespaces; then \
	    xargs --arg-file Tests/Life/$(LIVES) --max-lines=1 --max-procs 3 ./scripts/life $(RELEASE); \
	else echo "SKIPPED: the lives need the right to make namespaces"; [ "$$MARTLET_STRICT" != 1 ]; fi

fixed-host-lives:
	xargs --arg-file Tests/HostLife/$(LIVES) --max-lines=1 --max-procs 2 ./scripts/host-life

# Runs the browser test with two minutes of load, and keeps its pictures.
screenshots: build
	@./scripts/dependencies openssl $(CONSOLE_PACKAGES)
	MARTLET_PLOT_SAMPLES=24 ./scripts/test-console -k test_troubled_cluster
	cp .build/screenshots/*.png docs/images/

test-programs: all-programs
	$(call tests,dev,$(NETWORK) $(SUITES) $(SERVERS))

lint:
	@$(STEP) format $(MAKE) --no-print-directory format
	@$(STEP) "lint of the scripts" ./scripts/lint
	@$(STEP) site ./scripts/site

# The manual as a site with a search, in .build/site.
.PHONY: site
site:
	@./scripts/site

format:
	swift format lint --strict --parallel --recursive Package.swift \
	    $$(find Sources Tests conformance -name '*.swift' -not -path '*/Generated/*' -not -path '*/.build/*')

# The etcd that tests and benchmarks compare with. It only ever listens on loopback.
reference: $(REFERENCE)/etcd

$(REFERENCE)/etcd:
	@./scripts/dependencies $(PACKAGES) $(TEST_PACKAGES)
	@./scripts/reference $(REFERENCE)

BENCH = $(RELEASE)/martlet-bench
# ETCD=PATH compares with another server.
ETCD := $(REFERENCE)/etcd
BENCHED := --martlet $(RELEASE)/martlet --etcd $(ETCD) --work .build/bench

bench-program: libraries $(LINK)/replacements.o
	$(call programs,release,martlet-bench)

# Flash wear, CPU and memory under real control planes. KINE=PATH adds kine. It needs root.
.PHONY: bench-kubernetes
bench-kubernetes: reference build
	@./scripts/dependencies openssl python3 iproute2 e2fsprogs strace
	./benchmarks/bench-kubernetes --martlet $(RELEASE)/martlet --etcd $(ETCD) $(if $(KINE),--kine $(KINE))

# How long a Service fails after the loss of the server with the controllers, for both sets of timers. It needs root.
.PHONY: bench-failover
bench-failover: package image
	@test -x "$(K3S)" || { echo "name a k3s binary: make bench-failover K3S=PATH"; exit 2; }
	@./scripts/dependencies $(TEST_PACKAGES) $(HOST_PACKAGES)
	K3S=$(abspath $(K3S)) ./scripts/test-installation --pattern bench_service_failover.py -k test_patient
	K3S=$(abspath $(K3S)) ./scripts/test-installation --pattern bench_service_failover.py -k test_kubernetes

bench: reference shipped
	$(BENCH) compare $(BENCHED) --samples manifests/samples

bench-cluster: reference shipped
	$(BENCH) compare-cluster $(BENCHED)

# What a large deletion, many watchers, a long absence, a looping writer and leaked Leases cost. ONLY=REGEX chooses workloads.
.PHONY: bench-runaway
bench-runaway: $(ETCD) shipped
	@./scripts/dependencies python3 python3-grpcio
	./benchmarks/bench-runaway $(BENCHED) --only '$(ONLY)'

# What a member's own clients and a scheduler notice while one of three disks stalls. It needs root.
.PHONY: bench-stalls
bench-stalls: $(ETCD) shipped
	@./scripts/dependencies openssl python3 python3-grpcio iproute2 e2fsprogs
	./benchmarks/bench-stalls $(BENCHED)

# Where the server's CPU time goes. It needs root.
.PHONY: profile
profile: shipped
	@./scripts/dependencies linux-perf curl iproute2
	./benchmarks/profile $(RELEASE) .build/bench

.PHONY: bench-changes
bench-changes: build
	@./scripts/dependencies python3 age time
	./benchmarks/bench-changes $(RELEASE)

.PHONY: bench-backup
bench-backup: shipped
	@./scripts/dependencies python3 age
	./benchmarks/bench-backup $(RELEASE) .build/bench

# Writes conformance/REPORT.md. ETCD=PATH chooses another etcd, and KINE=PATH adds kine.
conformance: $(ETCD) build
	$(call programs,release,martlet-conformance)
	./scripts/conformance-report $(RELEASE) $(ETCD) $(KINE)

# The conformance suite on the emulated server for arm64, and on a cluster of both architectures. For an x86 host.
.PHONY: conformance-arm64
conformance-arm64: build
	@./scripts/dependencies qemu-user-static
	$(call programs,release,martlet-conformance)
	@$(MAKE) --no-print-directory build ARCH=arm64
	./scripts/arm64-conformance $(RELEASE)

# A cluster of the previous release is upgraded one member at a time. Building that release takes minutes.
PREVIOUS_COMMIT := dcaa112b
PREVIOUS := .build-previous/$(PREVIOUS_COMMIT)/.build/release
.build-previous/$(PREVIOUS_COMMIT)/.build/release/martlet: | $(LINK)/replacements.o
	mkdir -p .build-previous/$(PREVIOUS_COMMIT)
	git archive $(PREVIOUS_COMMIT) | tar -x -C .build-previous/$(PREVIOUS_COMMIT)
	cd .build-previous/$(PREVIOUS_COMMIT) && $(RELEASE_COMMAND) --product martlet

upgrade: $(PREVIOUS)/martlet test-programs
	MARTLET_PREVIOUS=$(abspath $(PREVIOUS)) $(TEST) upgrade --filter 'RollingUpgradeTests|WithPreviousRelease'

# A server with the thread sanitizer, under load and damage.
.PHONY: sanitize
sanitize: shipped
	$(SWIFT_BUILD) --scratch-path .build-sanitize --sanitize=thread -Xswiftc -use-ld=lld -Xswiftc -gline-tables-only \
	    --product martlet
	./scripts/sanitize .build-sanitize/debug/martlet $(RELEASE)

# All that is long or draws new faults. The simulator's new seeds come last, until a failure or Ctrl-C. SOAK_MINUTES=10 limits
# them, the fuzzer, and each of the tests that kill and damage real members, to that time.
SOAK_MINUTES :=
SOAK_SECONDS  = $(if $(SOAK_MINUTES),$(shell expr $(SOAK_MINUTES) \* 60))
# The soak runs all tests of the tiers again, so that no long form of a test depends on a filter here.
ENDLESS   := ClusterSoak|MigrationSoak
NOT_AGAIN := --skip 'InRealTime|ServerTests.Differential|$(ENDLESS)'

# Each step is a target, such as soak-fuzz, and builds what it needs. A failure does not stop the later steps.
SOAK_SWIFT := seeds timed units computing suites servers differential endless
SOAK_STEPS := sanitize upgrade search $(SOAK_SWIFT) conformance conformance-3 kubernetes lives fixed-lives installation \
    chart host-lives console undelete manifests fuzz new-seeds
SOAK_TARGETS := $(addprefix soak-,$(SOAK_STEPS))
.PHONY: $(SOAK_TARGETS)
soak $(SOAK_TARGETS): export MARTLET_SOAK := 1
soak $(SOAK_TARGETS): export MARTLET_SOAK_MINUTES ?= $(SOAK_MINUTES)

# FROM=STEP leaves the earlier steps out.
FROM := $(firstword $(SOAK_STEPS))
soak:
	$(if $(filter $(FROM:soak-%=%),$(SOAK_STEPS)),,$(error FROM must be one of: $(SOAK_STEPS)))
	@./scripts/tiers $$(printf '%s\n' $(SOAK_TARGETS) | sed -n '/^soak-$(FROM:soak-%=%)$$/,$$p')

$(addprefix soak-,$(SOAK_SWIFT)): server-downloads all-programs all-tests
$(addprefix soak-,kubernetes lives console undelete manifests): downloads all-programs
$(addprefix soak-,fixed-lives installation host-lives): downloads all-packages

soak-sanitize: server-downloads sanitize
soak-upgrade: server-downloads upgrade
soak-chart: test-chart
soak-search: libraries
	./scripts/raft-search --guards
	./scripts/raft-search --deep
soak-seeds:
	MARTLET_SEEDS=2000 $(TEST) seeds --filter 'safetyAndConvergence|fixedSeed'
soak-timed:
	$(TEST) timed --no-parallel --filter InRealTime
soak-units:
	$(TEST) long-units --no-parallel $(call only,$(UNITS) $(NETWORK)) $(NOT_AGAIN)
soak-computing:
	$(TEST) long-computing $(call only,$(COMPUTING) $(FIRST_STEPS)) $(NOT_AGAIN)
soak-suites:
	$(TEST) long-suites $(call only,$(SUITES)) $(NOT_AGAIN)
soak-servers:
	@$(MAKE) --no-print-directory --keep-going $(SERVERS)
soak-differential:
	$(TEST) differential --filter ServerTests.Differential
soak-endless:
	$(TEST) soak --filter '$(ENDLESS)'
soak-conformance: all-programs
	$(CONFORM) --seed $$(date +%s) --duration 120
soak-conformance-3: all-programs
	$(CONFORM) --seed $$(date +%s) --duration 120 --members 3
soak-kubernetes:
	./scripts/kubernetes --members 1 --check
soak-lives:
	./scripts/life $(RELEASE) --total $(if $(SOAK_MINUTES),200,2000)
soak-fixed-lives:
	@$(MAKE) --no-print-directory --keep-going fixed-lives fixed-host-lives LIVES=soak-lives.txt
soak-installation:
	./scripts/test-installation
soak-host-lives:
	./scripts/host-life --total $(if $(SOAK_MINUTES),40,500)
soak-console:
	./scripts/test-console
soak-undelete:
	MARTLET_UNDELETE_OBJECTS=5000 ./scripts/test-undelete
soak-manifests:
	MARTLET_MANIFEST_SEED=$$(date +%s) MARTLET_MANIFEST_VARIATIONS=132 ./scripts/test-manifests
soak-fuzz:
	@$(MAKE) --no-print-directory fuzz FUZZ_SECONDS=$(or $(SOAK_SECONDS),3600)
soak-new-seeds:
	@$(MAKE) --no-print-directory new-seeds SEED_SECONDS=$(SOAK_SECONDS)

.PHONY: simulator
simulator: libraries $(LINK)/replacements.o
	$(call programs,release,martlet-simulate)

# Simulated clusters from seeds that have never run, for SEED_SECONDS. If that is empty, until a failure or Ctrl-C.
SEED_SECONDS := 60
.PHONY: new-seeds
new-seeds: simulator
	@first=$$(date +%s)000; echo "new seeds, from $$first"; \
	    $(RELEASE)/martlet-simulate --seeds $$first.. --jobs 2 $(if $(SEED_SECONDS),--seconds $(SEED_SECONDS))

# Coverage-guided fuzzing of codecs, connections and files. FUZZ_SECONDS=60 limits it; else until Ctrl-C.
FUZZ_SECONDS := 0
fuzz:
	@./scripts/dependencies --swift $(PACKAGES)
	MARTLET_FUZZ=1 $(SWIFT_BUILD) -c release --scratch-path .build-fuzz --product martlet-fuzz \
	    -Xswiftc -sanitize=fuzzer,address -Xswiftc -enable-testing -Xswiftc -use-ld=lld
	mkdir -p .build-fuzz/corpus
	.build-fuzz/release/martlet-fuzz -max_len=4096 -max_total_time=$(FUZZ_SECONDS) .build-fuzz/corpus

clean:
	swift package clean
	rm -rf .build-dev .build-quick
