// Package sim runs migrations on a simulated cluster under many schedules. A schedule decides which messages are late,
// duplicated, reordered or lost, which worker, keeper, CRIU, filler, host or leader dies around or within which step,
// which clock jumps and which journal record is torn. A seed or a tape of choices determines it completely.
//
// The decisions are production code: record.State.Apply, moves.Next with View.Answered and Hear, the programs of
// worker/move/rules, and journal.Parse. Their environment is a model: the network (net.go), the log and the leaders
// (leader.go), a worker that executes ops (worker.go), and a host with keeper, CRIU and tree (host.go, acts.go).
// check.go applies internal/model/safety after every op. At the end all faults are fixed, and every migration must
// finish. A run also fails if a possible fault never occurred in some phase.
//
// Most trees write to their files as soon as they run on a target. No RECLAIM may discard that, unless a person decides.
//
// All choices go through choices.draw, where 0 means no fault. shrink.go minimizes a failing tape by zeroing and
// removing choices. The tapes in testdata are replayed as tests.
//
// Start with world.go. The packages leasesim and setsim simulate leases and sets.
//
// # Recoveries
//
// A quarter of the schedules protect the workload, and add dead or isolated hosts. They also run protection.Next, ProofOf,
// SendsPoints, ChoosePoint and NoNewer, and services.Outlived. The stored points (points.go) and the people who declare
// hosts off, rightly or wrongly (recoveries.go), are modelled.
//
// # Restarts
//
// Further schedules make the workload a unit with Restart=always, or a command with a restart policy (services.go). Its
// trees crash and restart at any step, also during a move and while the worker is down. Hosts shut down and boot,
// workers die between their record and the unit's files, and people start, stop, restore and finally remove it. The
// worker's decisions are production code (restart.Next, with the leader's services.MayStart): why a tree has ended, whether
// another follows, and what a boot, a new worker or an order changes. follow.go gathers the facts and carries the
// actions out on a model of systemd (manager.go), so the order of the worker's writes is still a model. Containers,
// addresses and failed starts are left to the table test of restart.Next. As many schedules again move such a service
// cold (cold.go), and fail if a RECLAIM goes back behind files that clients have reached.
//
// # Limits
//
// The simulator assumes that Raft, CRIU and the kernel are correct. It does not model the page stream, and allows the
// losses in docs/architecture.md#limits.
//
// The log is one ordered list. A deposed leader still acts on its stale record, and its pending proposal may be
// accepted or dropped, but it appends nothing once its successor leads. Raft guarantees that, and the coordinator's
// tests check it with real Raft.
package sim
