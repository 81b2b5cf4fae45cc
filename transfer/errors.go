package transfer

import "errors"

// Errors of a stream, wrapped with context. They end the stream and close its connection.
var (
	// ErrProtocol means that the peer violated the protocol.
	ErrProtocol = errors.New("the peer violated the page stream protocol")
	// ErrTooLarge means that the peer sent or announced more than a limit allows.
	ErrTooLarge = errors.New("a size or count limit was exceeded")
	// ErrCorrupt means that data was damaged in transit.
	ErrCorrupt = errors.New("data was corrupted in transit")
	// ErrDigest means that everything arrived but the root digests differ.
	ErrDigest = errors.New("the digests of source and target differ")
	// ErrVersion means that the peer uses another protocol version.
	ErrVersion = errors.New("page stream version mismatch")
	// ErrSlots means that the target has no free slot for a new page.
	ErrSlots = errors.New("the target's page store is full")
	// ErrNeverOffered means that MapHole named a page that was never offered.
	ErrNeverOffered = errors.New("the page was never offered")
	// ErrMisuse means that a Sender method was called at the wrong time, with bad arguments or out of address order.
	ErrMisuse = errors.New("invalid use of the page stream")
	// ErrPeer means that the target failed and reported why.
	ErrPeer = errors.New("the target gave up")
	// ErrLost means that the connection broke.
	ErrLost = errors.New("the connection was lost")
	// ErrClosed means that this side closed the stream.
	ErrClosed = errors.New("the stream is closed")
)
