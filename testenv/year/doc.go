// Package year plays drawn operators and a drawn world against a real cluster on test hosts, and checks its rules from
// outside. docs/testing.md#a-year-of-operations has the rules, and package script says what happens.
//
// Start with year_test.go, then settle_test.go.
//
// # The cluster and its workloads
//
// There are three coordinators, four workers with systemd and podman, and a desk for the operator and the clients.
// `make soak JOB=year-docker` is a shorter run with docker in place of podman. The workloads begin like this:
//
//   - job is a `drover run --restart always`. It has a point every 6 s, one in a bucket every 10 s, and a read-only
//     volume.
//   - cache is of the same kind. It has a point every 6 s, with --auto.
//   - db is a unit with a point every 6 s.
//   - box is a container without protection.
//   - web and store are two units in a set, without protection. web is a proxy, and PartOf= store.
//   - memo is a `drover run --restart on-failure` whose data is only in memory. It has a point every 4 s.
//   - draft is like memo, without protection. It saves at SIGTERM, and goes on if it cannot.
//
// cache, db and memo are in a cluster network, unless the year begins under the last release. cache or memo has a
// published port.
//
// The firewalls of the hosts on which db, box and web begin close their ports to a stranger, unless the year begins under the
// last release. No other host has those rules.
//
// In two more runs, and with `-manager compose`, box is a service of a compose project, unless the year begins under
// the last release. The project has an env_file, a bind mount, a health check, a one-shot service, and a stopped one
// with a volume. After each round it gets a new image and `docker compose up -d`.
//
// The address of web is the own one of delta, which ifupdown configures, unless the year begins under the last release.
// delta gets a spare whenever web is adopted there.
//
// gamma begins without the units and their program, and gets them from `drover prepare`, except under the last release.
// It is also the only worker on which podman-restart.service does not start containers at a boot.
//
// Each workload's client notes about ten numbered writes a second. Those of job and db spread them over 72 connections,
// which drover carries ([drover/engine/conns]). Those two also have 16 sleeping threads and two forks, which
// are plain ([drover/engine/tasks]); the forks must count each write. So must an io_uring in cache and db, which
// also listen with MPTCP, unless the year begins under the last release. All but memo and draft sync a write
// before they acknowledge it. A worker has two small ext4 disks, for its state and for /srv. The bucket is
// testenv/s3model.
//
// # Steps
//
// A seed draws rounds of 16 steps. They start about 0.3 s apart and do not wait for each other, and most are about one
// workload and its hosts. testenv/year/script has the tables.
//
//   - Operators: every verb that changes something, with drawn flags and whether it fits or not; some are repeated or
//     get ctrl-C.
//   - A mover: live and cold moves, drains and restarts, with a key that may not end a workload.
//   - The world: crashes, restarts, package upgrades, reboots, soft reboots, power cuts, partitions, firewall reloads,
//     killed daemons, a client or leader that is killed in each kind of operation, and
//     a crash on a move's target in probation, after a client was told of a write there.
//   - Storage: full disks, failing writes, damaged points, and a bucket that refuses requests or archives its objects.
//   - Disasters: a power cut of the whole cluster (the event blackout), an upgrade, a replaced member, and the three
//     ways to survive the loss of the coordinators; other steps go on between a backup and its restore.
//   - Obedience: the first command that an error or health advises, and those that are to follow it, unless it is
//     offered for giving a workload up.
//
// Even seeds begin with the last release, and upgrade it in their first round. Their operators keep its spellings, and
// the others use those of the help. A new verb fails a test in cmd/drover until the tables have it as an event or as
// read-only.
//
// With -rush, a round is 60 orders from three operators at once. Each gives the next when the last has ended, and all
// are busy with the same workload, so that moves meet protections, checkpoints and restarts at any point.
//
// After a round the faults end, and the operator undoes only what they have asked for: stops, pauses, cordons, limits,
// mutes and removals. All else must heal by itself or by the advice of health. Archived objects stay so until health
// tells of them.
//
// # How the rules are checked
//
// The numbers are those of the rules.
//
//	 1  /proc, ten times a second; the units' files after a round; ARP after a firewall's reload
//	 2  each ledger against its client's notes
//	 3  the clients; a drill of each point; drover points cp --offsite
//	 4  /proc and the disks; then the power is cut
//	 5  a wait of up to three minutes
//	 6  the hosts against their first state; memory, descriptors and disk against the first third
//	 7  a thread of each workload that only sleeps
//	 8  a drill that asks for a write from before the round
//	 9  the process's environment, and the spec; a connection to each host
//	10  systemctl start, after a round with an upgrade
//	11  db and store, whose environment file is edited after each round, and who get an upload that nothing names
//	12  the project's containers and versions after each round; after a recovery, only that no image is older than its data
//	13  a connection from the stranger's address
//
// A time is given up by a recovery, from its point's time on; by a move that was reclaimed on a person's word; and by the
// restore of a checkpoint. Any other reclaim may cost only what memo and draft have in memory. A failover from a host
// that only a maintenance has taken down excuses nothing. memo and draft may also lose writes in a round in which the
// world or an operator has ended their tree; a mover's command is no excuse, nor is a cold move of draft. The summary
// counts the writes that each kind has cost.
//
// The warning workload-restarted counts as ok, because it only goes with time, and so does points-evicted after a full
// disk. So does older-point-damaged once it is muted on health's advice, but only for a workload whose points the world
// has damaged.
//
// # Running it
//
//	make soak JOB=year                                            # twenty seeds of 250 steps, a run each
//	make soak JOB=year/1 ARGS='-seed 7 -seeds 1 -keep /tmp/logs'  # keeps the trace, also of a run that passes
//	make soak JOB=year/1 ARGS='-script /tmp/failed -shrink 10'    # plays a script, and shortens it if it fails
//	make soak JOB=year/1 ARGS='-workload db -events "reboot|migrate"'
//	make soak JOB=year/1 ARGS='-cast memo -like "^crash|--mode cold"'  # only this workload, and only such steps
//	make soak JOB=year-rush                                       # four seeds of 250 orders
//	make soak JOB=year-docker
//	make soak JOB=year-faults
//
// With ARGS, seeds are played side by side, one for each core; `ARGS='-parallel 1'` plays one at a time.
//
// Three more runs of the job year, of 150 steps each, take the code paths of Linux 6.1 ([drover/testenv/vm]).
//
// Without -seed, the seeds follow from DROVER_SEED. DROVER_PART=2/5 plays a fifth of them.
//
// A run ends with a table of the pairs of events that have met in a round. The drawing prefers pairs that earlier seeds
// of the run have not had, so a seed alone draws other steps than it does after others.
//
// A failing run keeps all logs in .testbed/logs, and prints its script, after up to -shrink tries to shorten it. A
// script repeats the steps and their times, but not how they race.
//
//	0s stop: store
//	400ms drain: @store --probation 300ms [ctrl-C 700ms]
//	settle
//
// @store is the owner of store, ~store another host, and %store a host with its points.
//
// A run on new seeds can still find a new fault. On two cores, 1,000 steps take 15 to 45 minutes.
//
// # Limits
//
//   - Test hosts share the machine's clock, so none is set. A clock step suspends a host, whose programs then see their
//     clocks leap, and shifts the times of its workloads' files by an hour. The simulator has real steps.
//   - Only the workers' state and the volumes of `drover run` are on disks that fill up. A coordinator gets failing
//     writes instead: a file size limit of 0.
//   - A firewall's reload spares the tables of podman and docker.
//   - A power cut keeps what was written and not synced. `make soak JOB=powercut` covers that.
//   - The operator vouches only for hosts that are off. Held output, recoveries from the bucket, `rearm --old-data`,
//     `continue --force`, `rm host/NAME --off` and a whole rotation of the authority are not drawn.
//   - Two `podman restart` at once can leave a container running without its network, which drover does not see. The
//     operator repeats the one that has failed.
//   - A drill's copy is started and probed by drover. Only the drawn recoveries show a point's data to a client.
package year
