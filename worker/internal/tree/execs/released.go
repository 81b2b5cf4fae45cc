package execs

import "context"

// Bar is the name under which release 0.3.0 has exposed Block.
//
// Deprecated: use Block.
func (s *Set) Bar(ctx context.Context, name string, why error) (lift func(), err error) {
	return s.Block(ctx, name, why)
}
