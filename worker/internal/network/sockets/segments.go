package sockets

import (
	"maps"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/carry"
	"drover/internal/parallel"
)

// FixSegments gives TCP connections that CRIU has restored their full segment size (carry.FixSegments). overIPv4 has their
// descriptors, and says whether each peer has an IPv4 address.
func (t Tree) FixSegments(overIPv4 map[Descriptor]bool) error {
	err := parallel.Each(slices.Collect(maps.Keys(overIPv4)), func(d Descriptor) error {
		return unlessGone(t.With(d, func(fd, _ int) error { return carry.FixSegments(fd, overIPv4[d]) }))
	})
	return errs.WrapAs(errs.Failed, err, "set the segment size of restored connections")
}
