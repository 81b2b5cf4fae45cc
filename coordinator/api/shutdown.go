package api

import "context"

// ShutdownLabel lets a host have itself drained if its value is "yes". A source decides what its trees are on their
// targets, so a host's own word is not enough.
const ShutdownLabel = "drover/drain-at-shutdown"

// ShutdownStep is what a host says of its shutdown.
type ShutdownStep string

const (
	ShutdownBegins ShutdownStep = "begins" // it is to be cordoned and drained
	ShutdownLate   ShutdownStep = "late"   // its time is over: the drain is to be cancelled
	ShutdownOver   ShutdownStep = "over"   // it runs again: the drain is to be cancelled, and its cordon lifted
)

type shutdownCall struct {
	Step ShutdownStep `json:"step"`
}

func (c client) Shutdown(ctx context.Context, step ShutdownStep) (plan string, err error) {
	return post[string](ctx, c, "/v1/shutdown", shutdownCall{step})
}
