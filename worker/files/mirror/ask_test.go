package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
)

// ask has the source find out which files the target has in a directory.
func (p *pair) ask(ctx context.Context, earlier string) (int64, error) {
	here, there := net.Pipe()
	told := make(chan error, 1)
	go func() {
		_, err := Tell(ctx, there, func(n int) (Volume, *os.File, error) {
			v, err := p.volume(p.to)
			if err != nil || earlier == "" {
				return v, nil, err
			}
			from, err := os.Open(earlier)
			return v, from, err
		})
		there.Close()
		told <- err
	}()
	v, err := p.volume(p.from)
	if err != nil {
		p.Fatal(err)
	}
	defer v.Dir.Close()
	n, err := p.source.Ask(ctx, []Volume{v}, nil, here)
	here.Close()
	return n, errors.Join(err, <-told)
}

func random(seed uint64, size int) []byte {
	r, b := rand.New(rand.NewPCG(seed, 0)), make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func (p *pair) put(dir, name string, data []byte) {
	p.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700), os.WriteFile(filepath.Join(dir, name), data, 0o600)); err != nil {
		p.Fatal(err)
	}
}

// A target that has had the files before is sent only what has changed in them since.
func TestFilesOfAnEarlierVisitAreNotSentAgain(t *testing.T) {
	p, earlier := dirPair(t), t.TempDir()
	const size = 3<<20 + 77
	for i, name := range []string{"same", "deep/er/changed", "longer", "shorter", "linked", "gone"} {
		p.put(earlier, name, random(uint64(i), size))
		p.put(p.from, name, random(uint64(i), size))
	}
	p.put(earlier, "only-there", random(9, size))
	p.put(p.from, "only-here", random(10, size))
	p.sh(`printf x | dd of=deep/er/changed bs=1 seek=2000000 conv=notrunc status=none
		printf more >> longer; truncate -s 1234567 shorter; ln linked linked-again; chmod 640 same; chown 7:8 same
		truncate -s 5M sparse; printf end >> sparse`)
	p.put(earlier, "sparse", random(11, size))
	if err := os.Symlink("same", earlier+"/only-here"); err != nil {
		t.Fatal(err)
	}
	known, err := p.ask(t.Context(), earlier)
	if err != nil || known < 6*size-2<<20 {
		t.Fatalf("the target has %d bytes, %v", known, err)
	}
	p.sh("rm gone; mv same moved")
	found := p.pass(Running)
	if found.Sent > 2*size+100_000 {
		t.Errorf("%d bytes were sent: more than the new file, the one that was renamed meanwhile, and what changed", found.Sent)
	}
	p.sh("printf y | dd of=deep/er/changed bs=1 seek=5 conv=notrunc status=none")
	p.pass(Still)
	p.equal("after the last pass")
	if left, err := filepath.Glob(p.to + "/.drover-*"); err != nil || len(left) > 0 {
		t.Errorf("left are %s, %v", left, err)
	}
}

// Earlier versions, the files, and what is done to them before they are sent are random.
func TestWhateverTheEarlierVersionIsTheCopyIsEqual(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds /= 5
	}
	for seed := range seeds {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 7))
			p, earlier := dirPair(t), t.TempDir()
			change := func(path string) { // writes, leaves holes, and cuts
				f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				for range 1 + r.IntN(5) {
					at := r.Int64N(2 << 20)
					if r.IntN(2) == 0 {
						at = at / block * block
					}
					if r.IntN(3) == 0 {
						err = f.Truncate(at)
					} else {
						_, err = f.WriteAt(random(r.Uint64N(4), block*(1+r.IntN(100))), at)
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				if err := f.Truncate(r.Int64N(3 << 20)); err != nil {
					t.Fatal(err)
				}
			}
			names := []string{"a", "b", "c", "d"}
			for _, name := range names {
				change(filepath.Join(p.from, name))
				if r.IntN(2) == 0 {
					p.sh("cp --sparse=always " + name + " " + earlier)
				}
				if r.IntN(2) == 0 {
					change(filepath.Join(earlier, name))
				}
			}
			if _, err := p.ask(t.Context(), earlier); err != nil {
				t.Fatal(err)
			}
			for _, when := range []When{Running, Running, Still} {
				for range r.IntN(4) {
					one, other := names[r.IntN(len(names))], names[r.IntN(len(names))]
					switch r.IntN(4) {
					case 0:
						p.sh("[ " + one + " -ef " + other + " ] || mv -f " + one + " " + other + " || true")
					case 1:
						p.sh("ln -f " + one + " " + other + " || true")
					default:
						change(filepath.Join(p.from, one))
					}
				}
				p.pass(when)
			}
			p.equal("after the last pass")
		})
	}
}

// A target that cannot tell all has prepared nothing, and the source sends everything.
func TestATargetThatIsCutShortHasNoEarlierFiles(t *testing.T) {
	p, earlier := dirPair(t), t.TempDir()
	for _, name := range []string{"one", "two", "three"} {
		p.put(earlier, name, random(1, 1<<20))
		p.put(p.from, name, random(1, 1<<20))
	}
	here, there := net.Pipe()
	told := make(chan error, 1)
	go func() {
		_, err := Tell(t.Context(), there, func(int) (Volume, *os.File, error) {
			v, err := p.volume(p.to)
			from, failed := os.Open(earlier)
			return v, from, errors.Join(err, failed)
		})
		told <- err
	}()
	v, err := p.volume(p.from)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Dir.Close()
	if _, err := p.source.Ask(t.Context(), []Volume{v}, nil, &cutConn{here, 9_000}); err == nil {
		t.Fatal("the source has heard all of it")
	}
	here.Close()
	if err := <-told; err == nil {
		t.Error("the target has not noticed")
	}
	if left, err := os.ReadDir(p.to); err != nil || len(left) > 0 {
		t.Errorf("left are %v, %v", left, err)
	}
	p.pass(Still)
	p.equal("after a pass")
}

// The source loses the connection when the target has told all: what that has prepared is removed by the first pass.
func TestWhatTheSourceHasNotHeardOfIsRemoved(t *testing.T) {
	p, earlier := dirPair(t), t.TempDir()
	p.put(earlier, "one", random(1, 1<<20))
	p.put(p.from, "one", random(1, 1<<20))
	var answer bytes.Buffer
	question := newQuestion(t, p)
	if _, err := Tell(t.Context(), talk{question, &answer}, func(int) (Volume, *os.File, error) {
		v, err := p.volume(p.to)
		from, failed := os.Open(earlier)
		return v, from, errors.Join(err, failed)
	}); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(p.to); err != nil || len(left) != 1 {
		t.Fatalf("prepared are %v, %v", left, err)
	}
	p.pass(Still)
	p.equal("after the last pass")
}

// newQuestion is what the source asks, before it loses the connection.
func newQuestion(t *testing.T, p *pair) io.Reader {
	t.Helper()
	v, err := p.volume(p.from)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Dir.Close()
	var asked bytes.Buffer
	if _, err := p.source.Ask(t.Context(), []Volume{v}, nil, talk{&bytes.Buffer{}, &asked}); err == nil {
		t.Fatal("there was an answer")
	}
	return io.MultiReader(&asked, blocked{t.Context()})
}

// blocked has nothing to read before its test ends.
type blocked struct{ context.Context }

func (b blocked) Read([]byte) (int, error) {
	<-b.Done()
	return 0, io.EOF
}

// cutConn ends after so many bytes were read.
type cutConn struct {
	net.Conn
	left int
}

func (c *cutConn) Read(b []byte) (int, error) {
	if c.left <= 0 {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}
