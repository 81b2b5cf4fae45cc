package track

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// hashPiece and hashStill each emit the changes since the previous pass, whichever of them made it.
func TestSharedMemoryThatStandsStillIsHashedLikeAnyOther(t *testing.T) {
	const pages = 1000
	fd, err := unix.MemfdCreate("piece", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	f := os.NewFile(uintptr(fd), "piece")
	defer f.Close()
	random := rand.New(rand.NewPCG(3, 4))
	content := map[uint64][]byte{}
	write := func(page uint64) {
		b := make([]byte, image.PageSize)
		for i := range b {
			b[i] = byte(random.Uint32())
		}
		content[page*image.PageSize] = b
		if _, err := f.WriteAt(b, int64(page)*image.PageSize); err != nil {
			t.Fatal(err)
		}
	}
	for page := range uint64(pages) {
		if page/70%3 != 1 {
			write(page)
		}
	}
	h, last := newHasher(), map[uint64][]byte{}
	for look := range 12 {
		got := map[uint64][]byte{}
		var st RoundStats
		pass := h.pass(func(_ image.Space, addr uint64, data []byte) error {
			for page := range slices.Chunk(data, image.PageSize) {
				got[addr] = bytes.Clone(page)
				addr += image.PageSize
			}
			return nil
		}, &st)
		hash := hashPiece
		if look%3 > 0 {
			hash = hashStill
		}
		if err := hash(t.Context(), f, 7, pass); err != nil {
			t.Fatal(err)
		}
		if same := count(pass.keep()); same != uint64(len(content)) || st.Scanned != same || st.Emitted != uint64(len(got)) {
			t.Errorf("look %d: %d of %d pages are known, %+v", look, same, len(content), st)
		}
		want := map[uint64][]byte{}
		for addr, page := range content {
			if !bytes.Equal(last[addr], page) {
				want[addr] = page
			}
		}
		if !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("look %d: %d pages were handed over, want %d, or others", look, len(got), len(want))
		}
		last = maps.Clone(content)
		for range look * 5 {
			write(random.Uint64N(pages))
		}
		gone := random.Uint64N(pages) * image.PageSize
		if err := unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(gone), image.PageSize); err != nil {
			t.Fatal(err)
		}
		delete(content, gone)
	}
}
