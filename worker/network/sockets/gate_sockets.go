package sockets

import (
	"golang.org/x/sys/unix"

	"drover/internal/linux/socktab"
)

// States of TCP (include/net/tcp_states.h). In closingStates the peer has not acknowledged the end of the data.
const (
	synReceived   = unix.BPF_TCP_SYN_RECV
	listening     = unix.BPF_TCP_LISTEN
	closingStates = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING
)

// maxRetries is how many segments in a row a peer may leave unanswered and still be waited for.
const maxRetries = 3

// inFlightSocket is a TCP socket that may be in flight.
type inFlightSocket struct {
	socktab.TCP
	near bool // its peer may have been locked before it was closed; see Bridged
}

// queues reports whether connections wait for a listener to accept them. CRIU refuses such a listener.
func (s inFlightSocket) queues() bool { return s.State == listening && s.Waiting > 0 }

// closed reports whether the program has closed a connection whose peer has not acknowledged everything.
func (s inFlightSocket) closed() bool { return s.Inode == 0 && closingStates&(uint32(1)<<s.State) != 0 }

// stranded reports whether the peer needs more from a socket that no dump holds.
func (s inFlightSocket) stranded() bool {
	return s.State == synReceived || s.closed() && (s.Unsent > 0 || s.Lost > 0 || s.near)
}

// silent reports whether the peer has stopped answering.
func (s inFlightSocket) silent() bool { return s.Retries > maxRetries }

// isOf reports whether s is that listener, one of its connections, or the client's end of one over loopback.
func (s inFlightSocket) isOf(listener inFlightSocket) bool {
	if s.State == listening {
		return s.Cookie == listener.Cookie
	}
	return listener.Takes(s.Local) || s.Remote.Addr().IsLoopback() && listener.Takes(s.Remote)
}

// listInFlight returns the TCP sockets whose states are in a mask, like socktab.ListTCP.
func listInFlight(states uint32) (all []inFlightSocket, err error) {
	found, err := socktab.ListTCP(states)
	for _, s := range found {
		all = append(all, inFlightSocket{TCP: s})
	}
	return all, err
}
