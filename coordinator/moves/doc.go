// Package moves is the leader's side of a move: it admits the migration, and drives it from ADMITTED to its end. It also
// does dry runs, and tells hosts and people the verdicts. It never touches a tree; worker/move is a host's side.
//
// # Admission
//
// Start with Moves.Migrate in migrate.go. It has the doctor examine both hosts (examine.go), and records the migration.
//
// # Driving
//
// Each active migration has a driver, which runs only on the leader and relies only on the record: after a change of
// leader, the drivers query both hosts and continue.
//
// Deciding is separate from acting. Next in decide.go is a pure function from a View (the record, both hosts' last
// reports and the time) to actions. With its parts in decide_*.go, it is the coordinator's whole side of the protocol.
// The driver (driver.go, driver_calls.go) executes the actions, one call per host at a time, and feeds the results into
// the View. drivers.go watches the record, and starts and stops the drivers.
//
// No local timer decides an outcome: a deadline takes effect only through a log entry.
package moves
