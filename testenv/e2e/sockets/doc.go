// Package sockets tests that a service's sockets are the same after a move, a checkpoint and a recovery, and that those
// which would lose a protection are refused or reset.
//
// The service is testdata/server.py, which runs the Python expressions that a test sends it. The kernel of the machine
// may lack TLS, so a multipath connection stands for all with a layer here; testenv/vm has kernel TLS.
package sockets
