package inventory

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"drover/testenv/bench/sample"
)

var benchFiles = flag.Int("files", 100_000, "how many files BenchmarkLook lists, in directories of 100")

// BenchmarkLook measures the first look at a host beside find, which gets each file's size and time too. It then measures
// later looks, after some files in as many directories have changed.
func BenchmarkLook(b *testing.B) {
	root := b.TempDir()
	dirOf := func(n int) string { return fmt.Sprintf("%s/srv/%d/%d", root, n/100, n%100) }
	for i := range *benchFiles {
		if i%100 == 0 {
			_ = os.MkdirAll(dirOf(i/100), 0o755) // the file's error says it
		}
		if err := os.WriteFile(fmt.Sprint(dirOf(i/100), "/", i), nil, 0o644); err != nil {
			b.Fatal(err)
		}
	}
	timed := func(name string, do func()) {
		began := time.Now()
		do()
		sample.Times(name, time.Since(began))
	}
	for b.Loop() {
		h := newHost(b, root)
		timed("find", func() { h.must(exec.CommandContext(b.Context(), "find", root, "-printf", "%p %s %T@\n").Run()) })
		timed("first", func() { h.items() })
		for _, changes := range []int{0, 10, 1000} {
			for n := range min(changes, *benchFiles/100) {
				h.must(os.WriteFile(fmt.Sprint(dirOf(n), "/", 100*n), []byte("x"), 0o644))
			}
			timed(fmt.Sprint(changes, " changes"), func() { h.items() })
		}
		h.Close()
	}
}
