// Package record is the replicated state machine. It holds hosts, workloads and their owners, migrations and their
// verdicts, plans, tokens, operators and an audit trail.
//
// Only State.Apply changes it. Apply is deterministic: it uses no clock, randomness, map order or I/O, and commands
// carry their own time and ids. Every change is a compare-and-set, which returns errs.Conflict and changes nothing if
// the state is not as expected. Migrations change phase only through migration.Next.
//
// Coordinators of different releases must compute the same record from the same log. The record therefore has a format,
// which is raised once all coordinators can read the next one (docs/compatibility.md). When you extend it:
//
//   - Tag a new field of a command or of State with its format (internal/compat).
//   - List a new command type in since.
//   - Make new behaviour of an apply method depend on State.Format.
//
// coordinator/consensus replicates the record, and coordinator/drive acts on it. Start with state.go, then command.go
// and migrations.go.
package record
