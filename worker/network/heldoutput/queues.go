package heldoutput

import (
	"errors"
	"fmt"

	"drover/internal/linux/nfqueue"
)

// The queues of a namespace.
const (
	segmentQueue  uint16 = 0xc115 + iota // outgoing TCP
	datagramQueue                        // other output
	inputQueue                           // incoming TCP
)

const (
	queueLength  = 1 << 16 // packets
	socketBuffer = 32 << 20
)

// openQueues binds the queues of the calling thread's network.
func openQueues() (*nfqueue.Conn, error) {
	q, err := nfqueue.Open(socketBuffer)
	if err != nil {
		return nil, err
	}
	err = errors.Join(q.Bind(segmentQueue, queueLength, true), q.Bind(datagramQueue, queueLength, false), q.Bind(inputQueue, queueLength, false))
	if err != nil {
		q.Close()
		return nil, fmt.Errorf("bind a netfilter queue: %w", err)
	}
	return q, nil
}
