# drover. `make help` lists what there is to make.

GO      ?= go
BIN     ?= bin
TESTBED := $(or $(DROVER_TESTBED),$(CURDIR)/.testbed)
VERSION := $(shell packaging/version)
STATIC  := CGO_ENABLED=0 $(GO) build -trimpath -buildvcs=false -ldflags '-s -w -X main.release=$(VERSION)'
LINT    := v2.15.0
FUZZTIME ?= 120s
SEED    := $(shell date +%s)000000
SUITE_RUN = $(GO) run ./testenv/suite $(if $(PARALLEL),-parallel $(PARALLEL))
ARCH     = $(shell $(GO) env GOARCH)

# With one set of flags each package is compiled once for programs, tests and linter, and for all clones.
export CGO_ENABLED := 0
export GOFLAGS := -trimpath $(filter-out -trimpath,$(shell $(GO) env GOFLAGS 2>/dev/null))

LONG := test-slow test-race-slow test-kube chaos-kube sim chaos chaos-network soak powercut repeats recoveries failovers held-output damages drills situations zoo suites older-systemd newer-docker service-life cold-moves year year-faults mutations fuzz test-vm

.PHONY: help build install deb tarball criu-deb testbed test test-unit test-core test-hosts test-rest test-race test-long \
	layers-core layers-rest layers-slow $(LONG) lost-site failover-times bench bench-features bench-fleet bench-watching bench-networks bench-page bench-report bench-report-vm demo demo-kube lab lint apidiff clean

help: ## list the targets
	@sed -n 's/^\([a-z -]*\):.*## \(.*\)/\1\t\2/p' $(MAKEFILE_LIST) | expand -t 14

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

criu-deb: ## a package of CRIU for this machine's release of Debian, in bin/ (needs root); SUITE=trixie for another
	mkdir -p $(BIN)
	packaging/criu-deb $(BIN) $(SUITE)

testbed: ## the root file system of the test hosts, once, under .testbed (needs root and Debian)
	$(GO) run ./testenv/testbed build

# Test hosts are built beside other tests, because that mostly waits for downloads and uses one core.
test: ## before each commit: the unit tests, a short simulation, and real moves of each kind (needs root)
	@$(MAKE) --no-print-directory -j2 test-unit layers-core
	$(SUITE_RUN) core

test-unit: ## tests that need no test hosts; a short simulation is among them
	$(SUITE_RUN) unit

test-core: layers-core ## the tests on hosts that testenv/suite/core.go lists (needs root)
	$(SUITE_RUN) core

test-rest: layers-rest ## the tests on hosts that neither test-core nor test-slow has, once each (needs root)
	$(SUITE_RUN) rest

test-slow: layers-slow ## the tests on hosts that testenv/suite/slow.go lists, once each: half an hour (needs root)
	$(SUITE_RUN) slow

test-kube: testbed ## pods move on test hosts with a real control plane and kubelets; under ten minutes (needs root and micromamba)
	$(GO) test -timeout 30m -count 1 -parallel 3 -skip 'StayDown|ThreeNodes' ./testenv/e2e/kube

# A test would build a missing layer itself, but others would wait for it.
layers-core:
	for with in podman docker; do $(GO) run ./testenv/testbed build $$with || exit; done

layers-rest:
	for with in 'podman mariadb' python watching jq criu-4.3 tools bird stress-ng; do $(GO) run ./testenv/testbed build $$with || exit; done

layers-slow:
	for with in docker 'podman tools' patches 'python tools'; do $(GO) run ./testenv/testbed build $$with || exit; done
	-$(GO) run ./testenv/testbed s3 # without it only one test fails

test-hosts: test-core test-rest test-slow ## real CRIU on real hosts: namespaces on this machine (needs root); PARALLEL=1 runs them in turn

test-race: ## the unit tests of packages that start goroutines, with the race detector
	$(SUITE_RUN) race

test-race-slow: ## the tests that the race detector slows down too much for test-race
	$(SUITE_RUN) race-slow

test-long: ## hours of repetitions; runs the targets that LONG lists in turn, and names those that fail
	@for part in $(LONG); do $(MAKE) $$part || failed="$$failed $$part"; done; \
		[ -z "$$failed" ] || { echo "failed:$$failed"; exit 1; }

sim: ## a million simulated schedules from a new seed, and what they have tried; SEED=1 repeats those of an earlier run
	$(GO) test -timeout 120m -count 1 -run Whatever ./testenv/sim -schedules 1000000 -seed $(SEED) -v
	$(GO) test -timeout 60m -count 1 ./testenv/sim/leasesim -schedules 100000 -seed $(SEED) -v
	$(GO) test -timeout 60m -count 1 ./testenv/sim/setsim -schedules 50000 -seed $(SEED) -v

repeats: testbed ## 100 moves in a row, drawn programs for the trackers and for kernel state, and thousands of kills in dumps and injections
	$(GO) test -timeout 24h -count 1 -run TestMovesInARow -v ./testenv/e2e/moves -args -moves 100
	$(GO) test -timeout 24h -count 1 -run 'LikeItsSource|SQLiteKeeps|Awkward' -v ./testenv/e2e/programs -args -states 100 -state-moves 100
	$(GO) test -timeout 24h -count 1 -run ASetKeeps -v ./testenv/e2e/programs -args -set-unix -set-moves 10
	$(GO) test -timeout 2h -count 1 -run OnABridge -v ./testenv/e2e/programs -args -bridge-moves 20
	$(GO) test -timeout 24h -count 1 -run 'DrawnChurn|IsKilled' -v ./testenv/engine -args -churn 500 -kills 100 -injection-kills 1000

mutations: testbed ## breaks the protocol on purpose, each rule in turn, and fails if a breakage is not caught
	$(GO) test -timeout 60m -count 1 -run Every ./testenv/mutations -all

chaos: testbed ## whoever dies, one copy lives: every kill point three times, some hours; CHAOS='-points target.*CRIU -stop 2s' chooses
	$(GO) test -timeout 24h -count 1 -run 'TestKillPoints(OfAContainer|OfDocker)?$$' -v ./testenv/e2e/moves -args -rounds 3 -stop 30s -beat 5ms $(CHAOS)

chaos-kube: testbed ## every kill point of a pod's move, and a node with 20 pods drained there and back three times; containerd 2; about an hour
	$(GO) test -timeout 2h -count 1 -run 'KillPoints|StayDown|ThreeNodes|TwentyPods' -v ./testenv/e2e/kube -args -points . -drains 6
	$(GO) test -timeout 30m -count 1 -run 'TestPods$$' -v ./testenv/e2e/kube -args -newer-containerd

chaos-network: testbed ## every kill point once, with the tree in a cluster network
	$(GO) test -timeout 24h -count 1 -run 'TestKillPoints$$' -v ./testenv/e2e/moves -args -network -rounds 1 $(CHAOS)

soak: testbed ## 500 moves of ten trees between three hosts in a row, under random faults; SOAK='-seed 7' draws those of an earlier one
	$(GO) test -timeout 24h -count 1 -run TestMovesUnderRandomFaults -v ./testenv/e2e/moves -args -soak 500 -beat 5ms $(SOAK)

cold-moves: testbed ## every kill point of a cold move; a root, a protected PostgreSQL, and a container that does not start
	$(GO) test -timeout 2h -count 1 -run KillPointsOfAColdMove -v ./testenv/e2e/moves -args -rounds 1
	$(GO) test -timeout 30m -count 1 -run 'MovesColdOrStays|AContainerMovesAndPodmanKnowsIt' -v ./testenv/e2e/programs -args -all-cold

service-life: testbed ## PostgreSQL as a protected unit through 50 drawn restarts, crashes, reboots, moves and recoveries; SEED=7 draws others
	$(GO) test -timeout 2h -count 1 -run LivesThroughDrawnEvents -v ./testenv/e2e/programs -args -life-events 50 -life-seed $(or $(SEED),1)

year: testbed ## 5,000 drawn steps of operators and of the world, checked from outside; YEAR='-seed 7 -seeds 1' or '-script FILE' chooses
	$(GO) test -timeout 24h -count 1 -run AYear -v ./testenv/year -args -seeds 10 -steps 500 -shrink 10 $(YEAR)
	$(GO) test -timeout 24h -count 1 -run AYear -v ./testenv/year -args -manager docker -workload box -seeds 4 -steps 100 -shrink 10 $(YEAR)

year-faults: testbed ## puts old faults back, one at a time, and fails if the year of operations does not find one
	$(GO) test -timeout 2h -count 1 -run OldFaults -v ./testenv/mutations -year

powercut: testbed ## 100 moves between hosts whose disks are looked at as power cuts leave them; POWERCUT='-seed 7 -cuts 100' chooses
	$(GO) test -timeout 24h -count 1 -run TestPowerCuts -v ./testenv/e2e/moves -args -powermoves 100 -beat 5ms $(POWERCUT)

recoveries: testbed ## 200 times the host of a protected workload dies or is cut off, and it is recovered; RECOVERIES='-seed 7' chooses
	$(GO) test -timeout 24h -count 1 -run TestAProtectedWorkload -v ./testenv/e2e/recovery -args -recoveries 200 $(RECOVERIES)

held-output: testbed ## what --hold-output costs a redis, and 100 power cuts of its host; HELD='-powercuts 0' only measures
	$(GO) test -timeout 24h -count 1 -run TestHeldOutput -v ./testenv/e2e/recovery -args -held-long -powercuts 100 $(HELD)

failovers: testbed ## 500 drawn failures around a workload with --auto, about an hour; FAILOVERS='-seed 7 -failure hang' chooses
	$(GO) test -timeout 24h -count 1 -run '^$$' -bench DrawnFailures -benchtime 1x -v ./testenv/e2e/recovery -args -failures 500 $(FAILOVERS)

failover-times: testbed ## from a host's death to the first answer elsewhere, with leases of 15 s and 2 s
	$(GO) test -run '^$$' -bench 'Failover$$' -benchtime 1x -v ./testenv/e2e/recovery

lost-site: testbed ## a coordinator that has missed verdicts rebuilds a cluster whose majority is lost
	$(GO) test -run TestASurvivor -v ./testenv/e2e/recovery

damages: ## 1,000 drawn damages to a stored restore point: each is found, and none is restored
	$(GO) test -timeout 30m -run DrawnDamage -v ./worker/internal/snapshot/points -args -damages 1000

drills: testbed ## 30 workloads are drilled together on test hosts, and nothing of that is left or heard
	$(GO) test -timeout 60m -run 'TestDrills$$' -v ./testenv/e2e/programs -args -drilled 30

zoo: testbed ## fifteen programs as Debian ships them move there and back three times, under load, by hand and as units, also onto taken pids, nine in containers; ZOO=nginx,redis chooses
	$(GO) test -timeout 150m -count 1 -parallel 2 -run 'TestZoo$$' -v ./testenv/e2e/programs -args -zoo '$(or $(ZOO),all)'

suites: testbed ## stress-ng and the tests of CPython and PostgreSQL are moved, rolled back and protected; SUITES=python,pipe chooses, LANES=1 runs them in turn
	$(GO) test -timeout 3h -count 1 -run 'TestSuites$$' -v ./testenv/e2e/suites -args -suites '$(or $(SUITES),all)' $(if $(LANES),-lanes $(LANES))

older-systemd: testbed ## hardened services, taken pids and PostgreSQL on Debian 12's systemd 252
	$(GO) test -timeout 30m -count 1 -run 'HardenedService|PidsAreTaken|TestZoo$$/^(unit|crowded)$$' -v ./testenv/e2e/programs -args -older-systemd -zoo redis,postgres,nginx -zoo-rounds 1

newer-docker: testbed ## a container and a compose project with the docker of Debian's next release, also in time namespaces as docker 29 makes them
	$(GO) test -timeout 30m -count 1 -run 'DockerKnowsIt|AComposeProject' -v ./testenv/e2e/programs -args -newer-docker
	$(GO) test -timeout 30m -count 1 -run 'DockerKnowsIt|AComposeProject' -v ./testenv/e2e/programs -args -newer-docker -time-namespaces

fuzz: ## every decoder (docs/security.md lists them), FUZZTIME each; by default about an hour in all
	@set -e; for file in $$(grep -rl --include='*_test.go' '^func Fuzz' . | sort); do \
		for f in $$(sed -n 's/^func \(Fuzz[A-Za-z]*\).*/\1/p' $$file); do \
			echo "$$(dirname $$file) $$f"; $(GO) test $$(dirname $$file) -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME); \
		done; \
	done

test-vm: testbed ## the kernels of Debian 12 and 13, in virtual machines (needs root)
	$(GO) test -p 1 -timeout 60m ./testenv/vm/...

bench: testbed ## all benchmarks on test hosts, without writing a page
	$(GO) test -p 1 -timeout 60m -run '^$$' -bench . -skip Emulat -benchtime 1x ./coordinator/consensus ./testenv/...

bench-features: testbed ## docs/benchmarks/features.md: the figures of each feature, in about an hour; run it again to continue
	$(GO) run ./testenv/bench/features -to docs/benchmarks/features.md

bench-fleet: ## 1,000 and 10,000 model hosts, and drains against simulated links
	$(GO) test -v -count 1 ./coordinator -run TestFleetFigures -fleet.hosts 1000 -fleet.rest 30s
	$(GO) test -v -count 1 -timeout 30m ./coordinator -run TestFleetFigures -fleet.hosts 10000 -fleet.rest 10s
	$(GO) test -v -count 1 -timeout 30m ./coordinator/plan -run TestFigure -figures -bench Planning -benchtime 5x

bench-watching: ## what an overview and an explanation cost the leader of 10,000 workloads
	$(GO) test -v -count 1 ./coordinator -run TestWatchingFigures -fleet.hosts 1000

bench-networks: testbed ## clients' gaps in moves between subnets, and the tunnel beside plain routing
	$(GO) test -timeout 30m -run '^$$' -bench . -benchtime 9x ./testenv/e2e/networks

bench-page: testbed ## first content and weight of drover web in Chromium
	$(GO) test -run '^$$' -bench Page -benchtime 1x ./testenv/e2e/watching

situations: testbed ## over 40 situations on test hosts: drover explain must give the cause and the next command of each
	$(GO) test -v -count 1 -timeout 30m -parallel 3 ./testenv/e2e/reasons -args -all

bench-report: testbed ## docs/benchmarks: moves by hand and by drover side by side; BENCH='-sizes 4G' chooses what (-args of the benchmark)
	$(GO) test -timeout 180m -run '^$$' -bench Compare -benchtime 1x ./testenv/bench -args $(BENCH) -report $(CURDIR)/docs/benchmarks

bench-report-vm: testbed ## its part about kernels with soft-dirty, CRIU's pre-dump and phaul beside drover; KEEP=1 adds to what is there
	$(GO) test -timeout 180m -run '^$$' -bench CompareEmulated -benchtime 1x ./testenv/vm -args $(if $(BENCH),-bench '$(BENCH)') $(if $(KEEP),-keep) -report $(CURDIR)/docs/benchmarks

demo: testbed ## a redis moves between three hosts while a client counts, and two hosts are patched; DEMO=--keep keeps its page open
	$(GO) build -o bin/demo ./testenv/demo
	bin/demo $(DEMO)

demo-kube: testbed ## an unchanged kubectl drain moves pods live (needs root and micromamba); DEMO=--keep keeps the cluster
	$(GO) build -o bin/demo-kube ./testenv/demo-kube
	bin/demo-kube $(DEMO)

lab: ## a cluster on test hosts to try things on, until ctrl-C (needs root and Debian); LAB='--coordinators 1' chooses what
	$(GO) build -o bin/testbed ./testenv/testbed
	bin/testbed cluster lab $(LAB)

lint: $(TESTBED)/bin/golangci-lint-$(LINT) ## golangci-lint, built from source once; and that everything compiles for arm64 too
	GOGC=400 $< run ./...
	GOARCH=arm64 GOGC=400 $(GO) vet ./...
	$< run --build-tags halts ./worker/session
	GOARCH=riscv64 $(GO) vet ./worker/keeper/pid1

$(TESTBED)/bin/golangci-lint-$(LINT):
	mkdir -p $(@D)
	GOBIN=$(@D) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT)
	mv $(@D)/golangci-lint $@

apidiff: ## fails if the exported Go API breaks a program written against the last release
	$(GO) run ./testenv/release/api

clean: ## remove what was built, the test bed included
	rm -rf bin $(TESTBED)
