// Package sim runs migrations on a simulated cluster under many schedules. A schedule decides which messages are late,
// duplicated or lost, which worker, keeper, CRIU, filler, host or leader dies at which step, which clock jumps and
// which journal record is torn. A seed or a tape of choices determines it completely.
//
// The decisions are production code: record.State.Apply, drive.Next with View.Answered and Hear, the programs of
// worker/session/rules, and journal.Parse. Their environment is a model: the network (net.go), the log and the leaders
// (leader.go), a worker that executes ops (worker.go), and a host with keeper, CRIU and tree (host.go, acts.go).
// check.go applies internal/model/safety after every op. At the end all faults are fixed, and every migration must
// finish.
//
// Some schedules protect the workload. They also run protect.Next, ProofOf, SendsPoints, ChoosePoint and NoNewer, and
// life.Outlived. The stored points (points.go) and the people who declare hosts off (recoveries.go) are modelled.
//
// Further schedules make the workload a service (services.go). They add life.MayStart and restart.Next, and model
// systemd (manager.go) and the worker that carries out what restart.Next decides (follow.go). In some of them most
// moves are cold (cold.go).
//
// All choices go through choices.draw, where 0 means no fault. shrink.go minimizes a failing tape by zeroing and
// removing choices. The tapes in testdata are replayed as tests.
//
// The log is one ordered list. A deposed leader still acts on its stale record, and its pending proposal may be
// accepted or dropped, but it appends nothing once its successor leads. Raft guarantees that, and the coordinator's
// tests check it with real Raft.
//
// Start with world.go.
package sim
