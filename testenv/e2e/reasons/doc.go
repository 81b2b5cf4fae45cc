// Package reasons makes situations on real hosts, and checks the cause and the next command that drover explain gives
// for each. By default it makes a few; `make soak JOB=situations` makes all.
package reasons
