package mounts

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"
)

func TestPathsLeadThroughMountsAsInTheKernel(t *testing.T) {
	const text = `27 1 254:0 / / rw - ext4 /dev/vda rw
30 27 0:30 / /srv/a/deep rw - tmpfs hidden rw
31 27 0:31 / /srv/a rw - tmpfs upper rw
32 31 0:32 /sub /srv/a rw - tmpfs top rw
33 32 0:33 / /srv/a/b rw - nfs4 nas:/x rw
`
	all, err := mountinfo.GetMountsFromReader(strings.NewReader(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	m := Table(all)
	for path, want := range map[string]Place{
		"/": {"254:0", "/"}, "/srv": {"254:0", "/srv"}, "/srv/ab": {"254:0", "/srv/ab"}, "/srv/a": {"0:32", "/sub"}, "/srv/a/deep/x": {"0:32", "/sub/deep/x"},
		"/srv/a/b": {"0:33", "/"}, "/srv/a/b/c": {"0:33", "/c"},
	} {
		if got, ok := m.Place(path); !ok || got != want {
			t.Errorf("%s leads to %+v, want %+v", path, got, want)
		}
	}
	var below []string
	for _, i := range m.Under("/srv") {
		below = append(below, i.Mountpoint+" "+i.Source)
	}
	if want := []string{"/srv/a top", "/srv/a/b nas:/x"}; !slices.Equal(below, want) {
		t.Errorf("below /srv: %v, want %v", below, want)
	}
}
