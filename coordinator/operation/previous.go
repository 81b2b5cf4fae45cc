package operation

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

// Here returns calls whose operations run in this process until ctx is done, for a leader of protocol.Previous, which has
// none.
func Here(ctx context.Context, calls api.Calls) api.Calls {
	type others struct{ api.Calls } // one level deeper, so that the methods of Runner win
	return struct {
		others
		*Runner
	}{others{calls}, New(ctx, calls, noLeader{})}
}

// noLeader is the Leader of operations that end with their process.
type noLeader struct{}

func (noLeader) Record(context.Context, record.Operation) error   { return nil }
func (noLeader) Recorded() []record.Operation                     { return nil }
func (noLeader) Caller(context.Context) string                    { return "its client" }
func (noLeader) As(ctx context.Context, _ string) context.Context { return ctx }
func (noLeader) Entitled(string, api.Need) error                  { return nil }
func (noLeader) HasHeardHosts() bool                              { return true }
func (noLeader) Changed()                                         {}
