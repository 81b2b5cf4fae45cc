// Package reasons makes situations on real hosts, and checks the cause and the next command that drover explain gives
// for each. make test-rest runs a few, make situations all.
package reasons
