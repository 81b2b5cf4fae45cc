package sockets

import (
	"maps"
	"slices"

	"drover/engine/conns"
	"drover/internal/errs"
	"drover/internal/parallel"
)

// FixSegments gives TCP connections that CRIU has restored their full segment size (conns.FixSegments). overIPv4 has their
// descriptors, and says whether each peer has an IPv4 address.
func (t Tree) FixSegments(overIPv4 map[Descriptor]bool) error {
	err := parallel.Each(slices.Collect(maps.Keys(overIPv4)), func(d Descriptor) error {
		return unlessGone(t.With(d, func(fd, _ int) error { return conns.FixSegments(fd, overIPv4[d]) }))
	})
	return errs.WrapAs(errs.Failed, err, "set the segment size of restored connections")
}
