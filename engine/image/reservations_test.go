package image

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestOnlyEmptyReservationsAreMappedAsSuch(t *testing.T) {
	const empty = vmaRegular | vmaNoWrite
	big := func(from uint64, change func(*mapping)) mapping {
		m := mapping{Range: pages(from, from+smallReservation/PageSize), flags: anonymous, status: vmaRegular | vmaAnonPrivate}
		change(&m)
		return m
	}
	none := func(*mapping) {}
	all := []struct {
		name string
		mapping
		want uint64
	}{
		{"a thread's guard", mapping{Range: pages(10, 11), flags: anonymous, status: vmaRegular | vmaAnonPrivate}, vmaRegular | vmaAnonPrivate},
		{"8 TiB", mapping{Range: Range{1 << 40, 9 << 40}, flags: anonymous, status: vmaRegular | vmaAnonPrivate}, empty},
		{"with a page", big(10<<30, none), vmaRegular | vmaAnonPrivate},
		{"with a page that was left out", big(11<<30, none), vmaRegular | vmaAnonPrivate},
		{"behind the last page", big(12<<30, none), empty},
		{"memory", big(13<<30, func(m *mapping) { m.prot = unix.PROT_READ | unix.PROT_WRITE }), vmaRegular | vmaAnonPrivate},
		{"a file's", big(14<<30, func(m *mapping) { m.flags, m.status = ofFile, vmaRegular|vmaFilePrivate }), vmaRegular | vmaFilePrivate},
		{"huge pages", big(15<<30, func(m *mapping) { m.flags |= unix.MAP_HUGETLB }), vmaRegular | vmaAnonPrivate},
	}
	dir, mappings := t.TempDir(), []mapping(nil)
	for _, m := range all {
		mappings = append(mappings, m.mapping)
	}
	writeMM(t, dir, mappings...)
	w, err := NewPagemapWriter(dir, Space{Process, 7}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Run(page(10<<30+5), PEPresent, make([]byte, PageSize)); err != nil {
		t.Fatal(err)
	}
	if err := w.Hole(page(11<<30), PELazy, 1); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for range 2 { // it changes nothing twice
		if err := MapReservations(dir); err != nil {
			t.Fatal(err)
		}
		got, err := readMappings(dir, 7)
		if err != nil || len(got) != len(all) {
			t.Fatalf("%d mappings of %d, %v", len(got), len(all), err)
		}
		for i, m := range all {
			if m.mapping.status = m.want; got[i] != m.mapping {
				t.Errorf("%s: got %+v, want %+v", m.name, got[i], m.mapping)
			}
		}
	}
}
