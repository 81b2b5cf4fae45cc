package records

import (
	"context"
	"time"

	workerapi "drover/worker/api"
)

// Cold is what a host remembers of its part in a cold move, which stops the program on the source and starts it anew on
// the target.
type Cold struct {
	// Stops is when the source began to stop the program. Stopped says that no process of it is left.
	Stops   time.Time `json:"stops,omitzero"`
	Stopped bool      `json:"stopped,omitempty"`
	// Grace is how long the program may take to stop, 0 for the default. Told says that the program has been told to
	// stop.
	Grace time.Duration `json:"grace_ns,omitempty"`
	Told  bool          `json:"told,omitempty"`
	// Deaf says that the program has no handler for its stop signal, and survived the signal only because it is pid 1
	// of its namespace. It was sent SIGKILL instead.
	Deaf bool `json:"deaf,omitempty"`

	// Blocked are the ports that the target's barrier closes, and Probed those that the program is to listen on. They differ
	// for a container.
	Blocked []workerapi.Listener `json:"barred,omitempty"`
	Probed  []workerapi.Listener `json:"probed,omitempty"`
	// Starts is when the target began to start the program. Discarded says that its files may be gone in part.
	Starts    time.Time `json:"starts,omitzero"`
	Discarded bool      `json:"discarded,omitempty"`
	// Fenced says that the target keeps the address fenced for as long as the barrier stands.
	Fenced bool `json:"fenced,omitempty"`
}

// KeepsFence reports whether the start of the program leaves its address fenced. c may be nil.
func (c *Cold) KeepsFence() bool { return c != nil && c.Fenced }

// NotBegun reports whether the source has yet to stop its program. c may be nil.
func (c *Cold) NotBegun() bool { return c == nil || c.Stops.IsZero() }

// ChangeCold replaces r.Cold with a copy that f has changed. The old value must stay as it is, because copies of the
// record point to it.
func (r *Record) ChangeCold(f func(*Cold)) {
	c := *r.Cold
	f(&c)
	r.Cold = &c
}

// Disarm disarms the service's manager, in the way that the present move needs.
func (s Service) Disarm(ctx context.Context) error {
	if s.Cold {
		return s.DisarmCold(ctx)
	}
	return s.Service.Disarm(ctx)
}
