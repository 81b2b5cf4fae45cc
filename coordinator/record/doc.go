// Package record is the replicated state machine. It holds hosts, workloads and their owners, migrations and their
// verdicts, plans, tokens, operators and an audit trail.
//
// Only State.Apply changes it. Apply is deterministic: it uses no clock, randomness, map order or I/O, and commands
// carry their own time and ids. Every change is a compare-and-set, which returns errs.Conflict and changes nothing if
// the state is not as expected. Migrations change phase only through migration.Next.
//
// Coordinators of different releases must compute the same record from the same log, also from a log of years ago. So
// the record has a format, the cluster's level, which the log itself raises. When you extend the record:
//
//   - Refuse the feature where it is admitted while the level is protocol.Previous, or clear its fields in previous.go.
//   - Make new behaviour of an apply method depend on a predicate in legacy.go.
//
// coordinator/consensus replicates the record, and coordinator/moves acts on it. Start with state.go, then command.go
// and migrations.go.
package record
