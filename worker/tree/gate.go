package tree

import "context"

// Gated is a Lent whose new TCP connections can be held back, so that none is in flight when it is frozen.
type Gated interface {
	// Shut begins to hold them back, as far as this host can. The caller opens the gate again.
	Shut() Gate
}

// Gate is inflight.Gate.
type Gate interface {
	Drain(ctx context.Context) error
	Stranded() (all, fresh int, err error)
	Open()
}
