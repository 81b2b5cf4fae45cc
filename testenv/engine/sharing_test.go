package engine_test

import (
	_ "embed"
	"fmt"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/engine/filler"
	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/testenv/testseed"
)

//go:embed testdata/sharing.py
var sharingForks string

// deduplicated returns the memory with one copy of equal pages, as a target's store has it.
func (m copied) deduplicated() copied {
	all, stored := copied{}, map[string][]byte{}
	for pid, runs := range m {
		for _, r := range runs {
			if r.Data == nil {
				all[pid] = append(all[pid], r)
			}
			for page := range slices.Chunk(r.Data, image.PageSize) {
				if stored[string(page)] == nil {
					stored[string(page)] = page
				}
				all[pid] = append(all[pid], filler.Run{Addr: r.Addr, Data: stored[string(page)]})
				r.Addr += image.PageSize
			}
		}
	}
	return all
}

func TestClonedForksShareWhatTheyHaveNotChanged(t *testing.T) {
	onHost(t, func() {
		const processes, untouched = 20, 4 << 20
		f := &cloned{T: t, e: criu.New(criu.Config{Injector: startInjector})}
		f.outside = startOutside(t, "python3", "-c", sharingForks, fmt.Sprint(testseed.Seed(t)), fmt.Sprint(untouched))
		eventually(t, "all are ready", func() bool { return len(f.reports(t)) == processes })
		for range 2 {
			h, err := f.dump(nil)
			must(t, err)
			memory := copyMemory(t, f.tree, f.images.Name())
			_, err = h.Commit(t.Context())
			must(t, err)
			f.awaitFreePids()
			filled := make(chan error, 1)
			must(t, commitWhenVouched(t, restoreFilling(t, f.e, f.tree, f.images, memory, filled)))
			must(t, <-filled)
			for _, pid := range f.pids() {
				if shared := proc.MemoryTotals(pid).Bytes("Shared_Dirty"); shared < untouched {
					t.Errorf("pid %d shares %d bytes, want %d", pid, shared, untouched)
				}
			}
		}
		for _, pid := range f.pids() {
			must(t, unix.Kill(pid, unix.SIGUSR1))
		}
		eventually(t, "all have answered", func() bool { return len(f.reports(t)) >= 2*processes })
		if said := f.reports(t)[processes:]; !slices.Equal(said, slices.Repeat([]string{"fine"}, processes)) {
			t.Errorf("they say %q", said)
		}
	})
}
