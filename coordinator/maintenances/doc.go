// Package maintenances takes hosts out of service in waves and runs a command on each. It also says whether hosts can be
// switched off. Start with Maintenances, then loop.go.
//
// The files decide*.go choose the next step. Next is a pure function from a maintenance and facts to a Decision, which
// the leader executes. All progress is recorded, so a new leader can continue.
//
// Hosts are processed in waves. An ordinary plan drains a wave. Each host then gets an order, whose ID is recorded before
// it is sent. A host decides once per ID whether to run the command, so an order is safe to repeat. A host that is back
// and healthy is uncordoned, a second plan optionally moves its workloads back, and the next wave starts.
package maintenances
