package moves

// The code in drive*.go takes migrations from ADMITTED to their end. It runs only on the leader and relies only on the record:
// after a change of leader, the drivers query both hosts and continue.
//
// Deciding is separate from acting. Next (next.go) is a pure function from a View (the record, both hosts' last reports
// and the time) to actions, and contains the coordinator's whole side of the protocol. driver.go executes the actions,
// one call per host at a time, and feeds the results into the View. Set (set.go) runs one driver per active migration.
//
// The package never touches a tree. No local timer decides an outcome: a deadline takes effect only through a log
// entry.
