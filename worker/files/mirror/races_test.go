package mirror

import (
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// onWrite is a writer that only calls a function.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) { f(); return len(b), nil }

// during makes a round, and runs a script at its first output.
func (p *pair) during(script string) {
	v, err := p.volume(p.from)
	if err != nil {
		p.Fatal(err)
	}
	defer v.Dir.Close()
	var b bytes.Buffer
	o := PassOptions{Writers: FindWriters(Running, p.watch, func() []int { return p.pids })}
	_, err = p.source.Pass(p.Context(), []Volume{v}, o, io.MultiWriter(&b, onWrite(sync.OnceFunc(func() { p.sh(script) }))))
	if err = errors.Join(err, Apply(p.Context(), &b, func(Copy) (Volume, error) { return p.volume(p.to) })); err != nil {
		p.Fatal(err)
	}
}

func TestAStoreBetweenTwoCallsOfMprotectArrives(t *testing.T) {
	p := dirPair(t)
	p.pids, p.ahead = []int{os.Getpid()}, time.Hour
	p.sh("seq 1000 > table")
	if err := withMapping(p.from+"/table", func(m []byte) {
		for _, when := range []When{Running, Still} {
			_ = unix.Mprotect(m, unix.PROT_READ|unix.PROT_WRITE)
			m[0]++
			_ = unix.Mprotect(m, unix.PROT_READ)
			p.pass(when)
		}
	}); err != nil {
		t.Fatal(err)
	}
	p.equal("a guarded store")
}

func TestAllOfAWriteArrivesThatARoundBeginsIn(t *testing.T) {
	x := newTable(t, block)
	x.source.least.entries, x.ahead, x.pids = math.MaxInt, time.Hour, nil
	const size = 128 << 20
	if err := x.scribble(0, size); err != nil {
		t.Fatal(err)
	}
	x.settle()
	x.source.least.dirty = math.MaxInt64
	ones := bytes.Repeat([]byte{1}, size)
	var writer sync.WaitGroup
	writer.Go(func() { _, _ = x.WriteAt(ones, 0) })
	for b := make([]byte, 16); !bytes.Equal(b, ones[:16]); {
		_, _ = x.ReadAt(b, 0)
	}
	x.pass(Running)
	writer.Wait()
	x.pass(Still)
	x.equal("a long write")
}

func TestAFileThatIsCutInARoundAndGrowsAgainHasNoZeros(t *testing.T) {
	p := dirPair(t)
	p.sh("head -c 6M /dev/urandom > ../whole; cat ../whole > f")
	p.pass(Running)
	p.sh("head -c 5242980 /dev/urandom > f")
	p.during(": > f")
	p.sh("cat ../whole > f")
	p.pass(Still)
	p.equal("cut twice and regrown")
}

func TestAStoreInMemoryArrivesIfItsDirectoryIsRenamedInARound(t *testing.T) {
	dir := t.TempDir()
	mount(t, "-t", "tmpfs", "drover-test", dir)
	p := newPair(t, dir, t.TempDir())
	p.ahead = time.Hour
	p.watched()
	p.sh("mkdir d; seq 1000 > d/f")
	p.pass(Running)
	if err := withMapping(dir+"/d/f", func(m []byte) {
		_ = unix.Madvise(m, unix.MADV_POPULATE_READ)
		m[0]++
	}); err != nil {
		t.Fatal(err)
	}
	p.sh("head -c 200000 /dev/urandom > a")
	p.during("mv d e")
	p.pass(Still)
	p.equal("renamed within a round")
}
