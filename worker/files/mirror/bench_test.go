package mirror

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/testenv/testseed"
)

// BenchmarkFreeze is what a pass costs over a tree that stands still, in whose one large file a page has changed.
func BenchmarkFreeze(b *testing.B) {
	p := dirPair(b)
	const size = 512 << 20
	f, err := os.Create(p.from + "/table")
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	data, noise := make([]byte, chunk), testseed.Bytes(b)
	for at := int64(0); at < size; at += chunk {
		_, _ = noise.Read(data)
		if _, err := f.WriteAt(data, at); err != nil {
			b.Fatal(err)
		}
	}
	p.pass(Running)
	b.SetBytes(size)
	for i := 0; b.Loop(); i++ {
		if _, err := f.WriteAt([]byte{byte(i)}, int64(i)*99991%size); err != nil {
			b.Fatal(err)
		}
		p.pass(Still)
	}
}

var (
	files  = flag.Int("files", 100_000, "how many files BenchmarkManyFiles has")
	perDir = flag.Int("per-directory", 1000, "how many of them are in one directory")
)

// BenchmarkManyFiles is what both passes of a freeze cost, source and copy together, when five files were written and
// five replaced.
func BenchmarkManyFiles(b *testing.B) {
	p := dirPair(b)
	name := func(i int) string { return fmt.Sprintf("%s/%d/%d", p.from, i / *perDir, i) }
	for i := range *files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name(i)), 0o755), os.WriteFile(name(i), nil, 0o644)); err != nil {
			b.Fatal(err)
		}
	}
	p.ahead, p.mustFollow = time.Hour, true
	p.pass(Running)
	next := 0
	freezes := func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			if p.source.volume(3).following() {
				p.rest()
			}
			for i := range 10 {
				next = (next + 99991) % *files
				if i%2 == 0 {
					os.Remove(name(next))
				}
				if err := os.WriteFile(name(next), fmt.Appendf(nil, "%026d", next), 0o644); err != nil {
					b.Fatal(err)
				}
			}
			b.StartTimer()
			p.opts(PassOptions{When: Still})
			p.pass(Again)
		}
	}
	b.Run("events", freezes)
	p.source.volume(3).scanned = true
	b.Run("scans", freezes)
}

// BenchmarkOneFile is what both passes of a freeze cost at least.
func BenchmarkOneFile(b *testing.B) {
	p := dirPair(b)
	p.pids = []int{os.Getpid()}
	p.sh("echo up > log")
	p.ahead = -time.Hour // it is read each time
	for b.Loop() {
		p.opts(PassOptions{When: Still})
		p.pass(Again)
	}
}
