# drover. `make help` lists what there is to make.

GO      ?= go
BIN     ?= bin
TESTBED := $(or $(DROVER_TESTBED),$(CURDIR)/.testbed)
VERSION := $(shell packaging/version)
STATIC  := CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -ldflags '-s -w -X main.release=$(VERSION)'
LINT    := v2.16.0
# With go run, the tests would outlive a make that gets SIGTERM.
SUITE_RUN = $(GO) build -buildvcs=false -o $(BIN)/suite ./testenv/suite && exec $(BIN)/suite $(if $(PARALLEL),-parallel $(PARALLEL)) \
	$(if $(SHARD),-shard '$(SHARD)') $(if $(QUICK),-quick) $(if $(LIST),-list) $(if $(HOURS),-hours '$(HOURS)') $(if $(JOB),-job '$(JOB)') \
	$(if $(SEED),-seed '$(SEED)') $(if $(ARGS),-args '$(subst ','\'',$(value ARGS))')
ARCH     = $(shell $(GO) env GOARCH)

# With one set of flags each package is compiled once for programs, tests and linter, and for all clones.
export CGO_ENABLED := 0
export GOFLAGS := -trimpath $(filter-out -trimpath,$(shell $(GO) env GOFLAGS 2>/dev/null))

# KERNEL=6.1 links the tests on hosts, and their programs, for the code paths of that version of Linux.
export DROVER_KERNEL ?= $(KERNEL)

.PHONY: help build install deb tarball criu-deb packages testbed test test-unit test-core test-race e2e soak \
	test-kernels test-packages test-pods layers-core failover-times bench bench-features bench-fleet bench-watching bench-networks bench-page bench-report bench-report-vm \
	demo demo-kube lab check-modules lint clean

help: ## list the targets
	@sed -n 's/^\([a-z0-9 -]*\):.*## \(.*\)/\1\t\2/p' $(MAKEFILE_LIST) | expand -t 17

build: ## bin/drover and bin/drover-kube, static
	$(STATIC) -o $(BIN)/ ./cmd/drover ./cmd/drover-kube

$(BIN)/drover: $(shell find client cmd configs coordinator engine internal transfer views worker go.mod -type f ! -name '*_test.go' ! -path '*/testdata/*')
	$(MAKE) build

install: $(BIN)/drover ## what is built, with units, man pages and completion: below prefix=/usr/local, in DESTDIR if it is given
	DESTDIR='$(DESTDIR)' prefix='$(prefix)' packaging/install $(BIN)/drover

deb tarball: build ## a package for Debian, or an archive for /usr/local, in bin/; for this machine, or for ARCH='amd64 arm64'
	@set -e; for arch in $(ARCH); do \
		GOARCH=$$arch $(STATIC) -o $(BIN)/$$arch/ ./cmd/drover ./cmd/drover-kube; \
		packaging/$@ $(BIN) $$arch '$(VERSION)'; \
	done

criu-deb: ## a package of CRIU for this machine, in bin/ (needs root); SUITE=trixie and ARCH=arm64 choose another
	mkdir -p $(BIN)
	@set -e; for arch in $(or $(ARCH),''); do packaging/criu-deb $(BIN) '$(SUITE)' $$arch; done

packages: SUITE = bookworm trixie
packages: ARCH = amd64 arm64
packages: deb ## drover and CRIU for Debian 12 and 13 on amd64 and arm64, in bin/SUITE-ARCH/ (needs root); SUITE and ARCH choose fewer
	@set -e; for suite in $(SUITE); do for arch in $(ARCH); do packaging/packages $(BIN) $$suite $$arch; done; done

testbed: ## the root file system of the test hosts, once, under .testbed (needs root and Debian)
	$(GO) run ./testenv/testbed build

# Test hosts are built beside other tests, because that mostly waits for downloads and uses one core.
test: ## before each commit: the unit tests, a short simulation, and real moves of each kind (needs root)
	@$(MAKE) --no-print-directory -j2 test-unit layers-core
	$(SUITE_RUN) core

test-unit: ## tests that need no test hosts; a short simulation is among them
	$(SUITE_RUN) unit

test-core: layers-core ## the tests on hosts that make test has (needs root); PARALLEL=1 runs them in turn, KERNEL=6.1 as on that kernel
	$(SUITE_RUN) core

# A test would build a missing layer itself, but others would wait for it.
layers-core:
	for with in podman docker; do $(GO) run ./testenv/testbed build $$with || exit; done

test-race: ## the unit tests with the race detector; SHARD=i/n runs a part
	$(SUITE_RUN) race

e2e: $(if $(LIST),,layers-core) ## before a merge: the tests on hosts, in about 100 minutes (needs root); SHARD=i/n runs a part, LIST=1 lists them
	$(SUITE_RUN) e2e

soak: $(if $(LIST),,testbed) ## long tests with drawn seeds, for HOURS=1 (needs root); JOB=year SEED=7 runs one job, LIST=1 lists them
	$(SUITE_RUN) soak

test-kernels: JOB = kernels,trackers,old-kernel
test-packages: JOB = installs
test-pods: JOB = chaos-kube,pod-limits
test-kernels: ## all parts of the tests on the kernels of Debian 12 and 13, in virtual machines (needs root)
test-packages: ## build the packages for Debian 12 and 13, and use them on minimal installations (needs root)
test-pods: ## all kill points, drains and limits of pods (needs root and micromamba)
test-kernels test-packages test-pods: $(if $(LIST),,testbed)
	$(SUITE_RUN) soak

failover-times: testbed ## from a host's death to the first answer elsewhere, with leases of 15 s and 2 s
	$(GO) test -run '^$$' -bench 'Failover$$' -benchtime 1x -v ./testenv/e2e/recovery

bench: testbed ## all benchmarks on test hosts, without writing a page
	$(GO) test -p 1 -timeout 60m -run '^$$' -bench . -skip Emulat -benchtime 1x ./coordinator/consensus ./testenv/...

bench-features: testbed ## docs/benchmarks: the figures of each feature, in hours; run it after bench-report, and again to continue; ONLY=docker,pods chooses
	$(GO) run ./testenv/bench/features -only '$(ONLY)'

bench-fleet: ## 1,000 and 10,000 model hosts, and drains against simulated links
	$(GO) test -v -count 1 ./coordinator -run TestFleetFigures -fleet.hosts 1000 -fleet.rest 30s
	$(GO) test -v -count 1 -timeout 30m ./coordinator -run TestFleetFigures -fleet.hosts 10000 -fleet.rest 10s
	$(GO) test -v -count 1 -timeout 30m ./coordinator/plans -run TestFigure -figures -bench Planning -benchtime 5x

bench-watching: ## what an overview and an explanation cost the leader of 10,000 workloads
	$(GO) test -v -count 1 ./coordinator -run TestWatchingFigures -fleet.hosts 1000

bench-networks: testbed ## clients' gaps in moves between subnets, and the tunnel beside plain routing
	$(GO) test -timeout 30m -run '^$$' -bench . -benchtime 9x ./testenv/e2e/networks

bench-page: testbed ## first content and weight of drover web in Chromium
	$(GO) test -run '^$$' -bench Page -benchtime 1x ./testenv/e2e/watching

bench-report: testbed ## docs/benchmarks: moves by hand and by drover side by side; BENCH='-sizes 4G' chooses what (-args of the benchmark)
	$(GO) test -timeout 180m -run '^$$' -bench Compare -benchtime 1x ./testenv/bench -args $(BENCH) -report $(CURDIR)/docs/benchmarks

bench-report-vm: testbed ## its part about kernels with soft-dirty, CRIU's pre-dump and phaul beside drover; KEEP=1 adds to what is there
	$(GO) test -timeout 180m -run '^$$' -bench CompareEmulated -benchtime 1x ./testenv/vm -args $(if $(BENCH),-bench '$(BENCH)') $(if $(KEEP),-keep) -report $(CURDIR)/docs/benchmarks

demo: testbed ## a redis moves between three hosts while a client counts, and two hosts are patched; DEMO=--keep keeps its page open
	$(GO) build -o bin/demo ./testenv/demo
	bin/demo $(DEMO)

demo-kube: ## an unchanged kubectl drain moves PostgreSQL live (needs root and micromamba); DEMO=--keep keeps the cluster
	@echo "building the demo; the first time, Go downloads and compiles its modules"
	$(GO) build -o bin/demo-kube ./testenv/demo-kube
	bin/demo-kube $(DEMO)

lab: ## three hosts and a web shop to try things on, until ctrl-C (needs root and Debian); LAB='--coordinators 3' chooses another cluster
	$(GO) build -o bin/testbed ./testenv/testbed
	bin/testbed cluster lab $(or $(LAB),--site --coordinators 1)

lint: $(TESTBED)/bin/golangci-lint-$(LINT) ## golangci-lint, built from source once; and that everything compiles for arm64, and the client for macOS and Windows
	GOGC=400 $< run ./...
	GOARCH=arm64 GOGC=400 $(GO) vet ./...
	$< run --build-tags halts ./worker/move
	GOARCH=riscv64 $(GO) vet ./worker/keeper/pid1
	for os in darwin windows; do GOOS=$$os $(GO) build ./client ./coordinator/api ./worker/api ./configs || exit; done

LINTER = github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT)

# Downloads what the linter needs. It can then be built and run at idle priority, where a TLS handshake would time out.
check-modules:
	$(GO) mod download
	test -x $(TESTBED)/bin/golangci-lint-$(LINT) || $(GO) install -n $(LINTER) 2>/dev/null || true # its install says why

$(TESTBED)/bin/golangci-lint-$(LINT):
	mkdir -p $(@D)
	GOBIN=$(@D) $(GO) install $(LINTER)
	mv $(@D)/golangci-lint $@

clean: ## remove what was built, the test bed included
	rm -rf bin $(TESTBED)
