package tree

import "context"

// Gated is a SourceTree whose new TCP connections can be held back, so that none is half open at the freeze.
type Gated interface {
	// Shut starts holding back new connections, if this host can. The caller must open the gate again.
	Shut() Gate
}

// Gate is the interface of inflight.Gate.
type Gate interface {
	Drain(ctx context.Context) error
	Stranded() (all, fresh int, err error)
	Open()
}
