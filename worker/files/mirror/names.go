package mirror

import (
	"context"
	"os"

	"golang.org/x/sys/unix"
)

// AttributesAt returns the attributes of a name in an open directory. st is its status.
func AttributesAt(dir int, name string, st *unix.Stat_t) (*Attributes, error) {
	return attributesOf(spot{dir, name}, st)
}

// DressAt sets the attributes on a name in an open directory.
func (a *Attributes) DressAt(dir int, name string) error { return a.setOn(spot{dir, name}) }

// MakeAt creates the link, fifo or device node that the attributes describe, in an open directory.
func (a *Attributes) MakeAt(dir int, name string) error { return a.make(spot{dir, name}) }

// Clone copies the first size bytes of a file, by reflink if possible and otherwise skipping holes.
func Clone(ctx context.Context, from, to *os.File, size int64) error {
	return clone(ctx, from, to, size)
}

// Extent returns the next range of whole blocks of a file that is no hole, for atrest.File.Extent.
func Extent(f *os.File, at, size int64) (data, end int64, err error) { return extent(f, at, size) }
