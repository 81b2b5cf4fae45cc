package host

import (
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"drover/testenv/rootfs"
)

func TestBedsAreSweptWhileOthersClose(t *testing.T) {
	t.Setenv(rootfs.TestbedEnv, t.TempDir())
	for round := range 20 {
		var closing sync.WaitGroup
		var dir string
		for i := range 20 {
			own, unlock, err := claim("swept-"+strconv.Itoa(round)+"."+strconv.Itoa(i), false)
			if err != nil {
				t.Fatal(err)
			}
			dir = own
			closing.Go(func() {
				defer unlock()
				if err := erase(t.Context(), own, ""); err != nil {
					t.Error(err)
				}
			})
			if i%4 == 3 {
				if err := Sweep(t.Context()); err != nil {
					t.Error(err)
				}
			}
		}
		closing.Wait()
		if err := os.Mkdir(dir, 0o700); err != nil { // its owner died before it had made the lock
			t.Fatal(err)
		}
		if err := Sweep(t.Context()); err != nil {
			t.Error(err)
		}
		if left, _ := filepath.Glob(filepath.Join(filepath.Dir(dir), "swept-*")); len(left) > 0 {
			t.Fatalf("these stay: %q", left)
		}
	}
}
