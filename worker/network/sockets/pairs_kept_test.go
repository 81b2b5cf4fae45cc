package sockets

import (
	"path/filepath"
	"testing"

	archives "drover/testenv/release/kept"
)

func TestTheEndsOfEveryReleaseOpenWhole(t *testing.T) {
	archives.Each(t, "set", func(t *testing.T, dir string) {
		file := archives.One(t, dir, "run/drover/images/*/"+endsImage)
		ends, err := readPairs(filepath.Dir(file))
		if err != nil || len(ends) != 1 || !ends[0].Accepted {
			t.Errorf("the server has the ends %+v: %v", ends, err)
		}
		archives.SameAsJSON(t, ends, file)
	})
}
