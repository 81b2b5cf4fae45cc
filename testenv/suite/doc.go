// Command suite runs drover's tests in stages. The Makefile has their targets, and docs/testing.md their flags.
//
//	suite unit        the packages that need no test hosts
//	suite race        those of them that start goroutines, with the race detector
//	suite core        the tests on hosts that `make test` has; see lists.go
//	suite e2e         the tests on hosts, and the fixed cases in cases.txt
//	suite old-kernel  some tests on hosts, with the code paths of an old kernel; see lists.go
//	suite soak        long tests with drawn seeds; see jobs.go
//
// `go test` runs the tests of a package in turn, and most tests on hosts wait for half of their time. So each of them
// gets a process of its own here, and some run side by side. No test is run twice, and a skipped one has failed.
//
// A run depends only on the source and its flags, and writes only to the test bed's folder. project_test.go checks that
// some target runs every test, and that the jobs and the commands in comments and pages name tests that exist.
//
// # Keeping a test steady
//
//   - All chance comes from DROVER_SEED, 1 by default, through testenv/testseed. A test prints its seed.
//   - Test a timeout in a testing/synctest bubble. Test a delay by its cause, such as a packet or a neighbour's state.
//   - Wait for a condition: with testwait.Until in unit tests, and on hosts for what the cluster records or with
//     hosttest.Eventually. Their limits only detect hangs. A shorter limit says on its line why a busy machine keeps it.
//   - internal/layout enforces the rule on chance, and outside the tests of whole clusters the rules on time.
//
// # When a test fails
//
// A test on hosts that fails, or is within 45 s of its time limit, prints the machine's longest stall and any jump of
// its clock, the logs of all hosts, their threads with tracers and kernel stacks, and the daemons' goroutines. A host
// that is down has lost its logs in /run. The stages keep this output in .testbed/logs.
//
// # Tests by topic
//
// The sections below name the tests to run by hand after a change to one topic. The comments of engine/track and of
// programs, firewalls and kube in testenv/e2e do so for memory, kernel state, firewalls and pods.
//
// # Files
//
// This writes files in 25 different ways and compares every byte. Run it on ext4, XFS, btrfs, overlayfs and tmpfs:
//
//	go test ./worker/files/mirror -run NoChange -v -args -stops 10 -on DIR,DIR
//
// # Services, sets and fleets
//
//   - `make soak JOB=zoo`: the tested programs, there and back twice under clients that check each answer; it also
//     fails on a rollback after GO, a changed confinement and a signal to an unrelated process.
//   - `go test ./testenv/e2e/programs -run ASiteOnLoopback -set-moves 10`: a set is drained under load;
//     `-run ASetKeeps -set-unix` adds Unix sockets and a common volume.
//   - `go test ./testenv/e2e/programs -run RebootedInTurn -maintained 3`: three hosts reboot in turn while clients stay
//     connected.
//   - `make soak JOB=situations`: `drover explain` gives the cause and the next command in over 40 situations.
//   - `go test ./testenv/e2e/watching -args -screenshots DIR`: the page in Chromium; every alert rule and panel query
//     in Prometheus.
//
// # Settings
//
// `go test ./testenv/e2e/programs -run WhatWasSet` uses the controllers available to the test hosts, which may be none.
// `go test ./testenv/vm -run 'Debian13sKernel$' -parts limits` boots a kernel that has all of them.
//
// # Containers
//
//   - `make soak JOB=zoo`: nine programs under load with each manager; runtimes, cgroup managers, image stores, each
//     network mode, UDP, IPv6; a compose project.
//   - `go test ./testenv/e2e/compose`: five projects: two moves, an update, a restart of dockerd, a reboot, and a
//     recovery from the bucket.
//   - `go test ./testenv/e2e/programs -run 'AContainer|ACompose'`: the managers and systemd after a move, a refusal, a
//     rollback or a recovery.
//   - `go test ./testenv/e2e/programs -run OnABridge`: a set of podman's containers and services: a drain, a rollback,
//     a recovery.
//   - `make soak JOB=chaos-containers`: each participant killed between steps.
//   - `make soak JOB=newer-docker`: docker 28, and time namespaces.
//   - `make soak JOB=docker-releases`: moves between docker 26 and 29.
//   - `go test ./testenv/vm -run 'Debian13sKernel$' -parts docker`: AppArmor's default profile, and the limits of
//     memory, CPU and pids.
//
// # Automatic failover
//
//   - `make failover-times`: the time from a host's death to the first answer elsewhere.
//   - `make soak JOB=held-output`: held output through 25 power cuts, a move, and the deaths of the worker and the
//     point host.
//   - `go test ./testenv/e2e/recovery -run TestASurvivor`: a rebuild from a coordinator that has missed a start and two
//     migrations.
//   - `make soak JOB=failovers`: 100 drawn kills, hangs, suspends and cuts of test hosts and coordinators.
//   - `go test ./testenv/sim/leasesim -v -schedules 100000`: the same decisions with clocks that drift, jump and stop;
//     `make soak JOB=mutations` breaks 13 of their rules.
//
// # Packages
//
// `make test-packages` builds the packages, and installs those for amd64 on hosts without a compiler. Those for arm64
// are not run: their dependencies and symbols must resolve.
//
// # Coordinators and buckets
//
// The tests named TestUnderDrawnFaults… in coordinator run real Raft and SSH over in-memory connections with random
// faults. All tests of off-site points but one use testenv/s3model, a bucket in memory that archives, denies or loses
// objects when they say so.
//
// # Security
//
// Each subject has its own tests:
//
//	# transfer certificates
//	go test ./internal/crypto/pki ./transfer/link ./worker/move -run 'Transfer|OnlyTheSource|Older'
//	# revocation, tokens
//	go test ./coordinator -run 'WhoIsRemoved|JoinedAnew|ATokenLetsOneMachineIn|AUsedToken'
//	# renewal, rotation
//	go test ./coordinator ./worker -run 'Renew|Certif|TheClustersKey'
//	# roles
//	go test ./coordinator -run 'EveryRouteRefuses|PeopleAreRefused|WhatIsForCoordinators|NoRouteBelowOperator|AMoverCannot|SteeringAPlan|ItsAuthor|AFormerAdmin'
//	# channels
//	go test ./coordinator ./worker ./worker/points -run 'OnlyCoordinators|OnlyWhat'
//	# mounts named by a source
//	go test ./coordinator -run 'ASourceDoesNotChoose|ASourceFindsOnly'
//	# stream integrity, swap
//	go test ./transfer ./worker -run 'FlippedBit|AnotherMigration|Bomb|Swapped'
//	# encrypted points
//	go test ./worker/service ./coordinator -run 'AnEncryptedPoint|TheKeyOfPoints'
//	# leftovers
//	go test ./worker/... -run 'WhatAWorkloadLeaves|NothingSecret|JournalForgets'
//	# ownership
//	go test ./worker/... -run 'ABadCheckpoint|WhoOwns|NobodyElse|LeadsNowhere'
//	# drover dev, terminals
//	go test ./cmd/drover/... -run 'DevTrusts|DoesNotSteer|KeepsItsColours'
//	# exec, cp
//	go test ./testenv/e2e/programs ./coordinator ./internal/filecopy -run 'ExecAndCp|EachExec|CannotLeave'
//	# secrets in logs and arguments
//	go test ./testenv/e2e/moves -run 'NoSecret'
//	# capabilities, units
//	go test ./testenv/e2e/programs ./configs -run 'Least|EachCapability|Systemd'
package main
