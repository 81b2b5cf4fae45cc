package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// The files uplink*.go connect a worker to the coordinators: they choose one, and send and pace the heartbeats.
//
// Each host tries the coordinators in its own order. That spreads a fleet over them, and the hosts of a dead one over the
// rest.

// Coordinators calls the coordinators in turn, starting with the one that answered last.
type Coordinators struct {
	directory *Directory
	client    func(address string) api.Coordinator
	last      atomic.Value // the address that answered last
}

// NewUplink returns the coordinators at these addresses, in an order derived from host.
func NewUplink(host string, addresses []string, client func(address string) api.Coordinator) *Coordinators {
	return newDirectory(host, addresses).Connect(client)
}

// Connect returns the coordinators at the directory's addresses, present and future.
func (d *Directory) Connect(client func(address string) api.Coordinator) *Coordinators {
	return &Coordinators{directory: d, client: client}
}

func (c *Coordinators) inTurn() []string {
	last, _ := c.last.Load().(string)
	return c.directory.inTurn(last)
}

// Call calls f with one coordinator after the other until one answers; an answer may be an error too. It returns
// errs.Unavailable with all reasons if none does.
func (c *Coordinators) Call(ctx context.Context, f func(api.Coordinator) error) error {
	var all []error
	for _, address := range c.inTurn() {
		err := f(c.client(address))
		if !silent(err) {
			c.last.Store(address)
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		all = append(all, fmt.Errorf("%s: %w", address, err))
	}
	return errs.New(errs.Unavailable, "no coordinator answers: %w", errors.Join(all...)).
		WithNext("see that a majority of the coordinators runs and can be reached from here")
}

// silent reports whether err means that the coordinator did not answer, so another should be tried.
func silent(err error) bool {
	k := errs.KindOf(err)
	return err != nil && (k == errs.Unavailable || k == errs.Timeout || k == errs.Aborted)
}
