package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/criu"
	"drover/engine/filler"
	"drover/engine/inject"
)

// Only a CRIU with a stand-in has a filter itself, and only one without can read the tree's.
func TestCRIUGetsItsStandInWhenItHasReadATreesFilter(t *testing.T) {
	onHost(t, func() {
		v := startPatient(t, "has a seccomp filter")
		dump := func(injector func() (*inject.Injector, error)) (engine.Hold, string, error) {
			images, err := os.Open(t.TempDir())
			must(t, err)
			t.Cleanup(func() { images.Close() })
			h, err := criu.New(criu.Config{Injector: injector}).Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Images: images, Lazy: true})
			return h, images.Name(), err
		}
		var filters [][]byte
		none := func() (*inject.Injector, error) { return nil, errors.New("there is none") }
		if calls.LosesRegisters {
			if _, _, err := dump(none); err == nil {
				t.Fatal("a dump has gone on without the injector that saves the registers")
			}
			none = nil
		}
		for want, injector := range []func() (*inject.Injector, error){none, startInjector} {
			h, dir, err := dump(injector)
			must(t, err)
			tracer := numberInStatus(t, v.tree.Pid, "TracerPid")
			if got := numberInStatus(t, tracer, "Seccomp_filters"); got != want && criu.SparesFiltered() {
				t.Errorf("CRIU has %d filters, not %d", got, want)
			}
			if left, err := filler.Wanted(dir, uint64(v.tree.Pid)); len(left) == 0 {
				t.Errorf("no memory was left out: %v", err)
			}
			b, err := os.ReadFile(filepath.Join(dir, "seccomp.img"))
			must(t, errors.Join(err, h.Abort(t.Context())))
			filters = append(filters, b)
			v.works(t)
		}
		if !slices.Equal(filters[0], filters[1]) {
			t.Errorf("the images of the filter differ: %x", filters)
		}
	})
}

func numberInStatus(t *testing.T, pid int, name string) (n int) {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	_, rest, _ := strings.Cut(string(b), "\n"+name+":")
	_, err = fmt.Sscan(rest, &n)
	must(t, err)
	return n
}
