package mirror

import (
	"os"

	"golang.org/x/sys/unix"
)

// AttributesAt returns the attributes of a name in an open directory. st is its status.
func AttributesAt(dir int, name string, st *unix.Stat_t) (*Attributes, error) {
	return attributesOf(spot{dir, name}, st)
}

// DressAt sets the attributes on a name in an open directory.
func (a *Attributes) DressAt(dir int, name string) error { return a.setOn(spot{dir, name}) }

// Extent returns the next range of whole blocks of a file that is no hole, for atrest.File.Extent.
func Extent(f *os.File, at, size int64) (data, end int64, err error) { return extent(f, at, size) }
