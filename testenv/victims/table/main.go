// Command table writes files as a database does: with write calls, through mappings, with direct I/O, to a deleted file
// and to a log. It keeps the expected content in memory, and checks each page before a write and all pages
// periodically. It prints its status:
//
//	{"pages":65536,"written":120000,"checked":185536,"sweeps":3,"faults":0,"longest_gap_ms":3.1}
package main

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/victims/vital"
)

const page = 8 << 10

// Report is table's status line.
type Report struct {
	Pages      int     `json:"pages"`
	Written    uint64  `json:"written"`
	Checked    uint64  `json:"checked"`
	Sweeps     int     `json:"sweeps"` // over all pages
	Faults     uint64  `json:"faults"`
	Fault      string  `json:"fault,omitempty"` // the first
	LongestGap float64 `json:"longest_gap_ms"`
}

func main() {
	size := vital.Size(64 << 20)
	flag.Var(&size, "size", "how large the largest file is; the others have a sixteenth of it")
	dir := flag.String("dir", ".", "where the files are made")
	rate := flag.Int("rate", 500, "pages written a second")
	verify := flag.Duration("verify", 2*time.Second, "how often to check all pages")
	say := flag.Duration("say", time.Second, "how often to report")
	lasts := flag.Duration("for", 0, "how long to run; 0 is until a signal")
	flag.Parse()

	t, err := open(*dir, int(int64(size)/page))
	if err != nil {
		vital.Exit(err, 0)
	}
	if err := t.run(*lasts, *rate, vital.Every{Period: *verify}, vital.Every{Period: *say}); err != nil {
		vital.Exit(err, 0)
	}
	vital.Say(t.report)
	vital.Exit(nil, t.report.Faults)
}

type table struct {
	files  []*file
	log    *os.File
	logged int64
	buf    []byte // aligned
	report Report
	gap    vital.Gap
}

// file is one of them. versions has how often each page was written.
type file struct {
	*os.File
	mapped   []byte // nil if it is written by calls
	versions []uint64
}

func open(dir string, pages int) (*table, error) {
	t := &table{}
	var err error
	if t.buf, err = unix.Mmap(-1, 0, page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
		return nil, err
	}
	for _, kind := range []string{"heap", "mapped", "direct", "nameless"} {
		n, flags := max(pages/16, 1), os.O_RDWR|os.O_CREATE|os.O_TRUNC
		switch kind {
		case "heap":
			n = pages
		case "direct":
			flags |= unix.O_DIRECT
		}
		path := filepath.Join(dir, kind)
		f := &file{versions: make([]uint64, n)}
		if f.File, err = os.OpenFile(path, flags, 0o600); err != nil {
			return nil, err
		}
		if err := f.Truncate(int64(n) * page); err != nil {
			return nil, err
		}
		switch kind {
		case "mapped":
			f.mapped, err = unix.Mmap(int(f.Fd()), 0, n*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		case "nameless":
			err = os.Remove(path)
		}
		if err != nil {
			return nil, err
		}
		t.files, t.report.Pages = append(t.files, f), t.report.Pages+n
		for i := range n {
			if err := t.write(f, i); err != nil {
				return nil, err
			}
		}
	}
	t.log, err = os.OpenFile(filepath.Join(dir, "log"), os.O_RDWR|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o600)
	return t, err
}

func (t *table) run(lasts time.Duration, rate int, verify, say vital.Every) error {
	ctx, stop := vital.Until(lasts)
	defer stop()
	for owed, last := 0.0, time.Now(); ctx.Err() == nil; time.Sleep(time.Millisecond) {
		now := time.Now()
		owed = min(owed+now.Sub(last).Seconds()*float64(rate), float64(rate)/10)
		last = now
		for ; owed >= 1; owed-- {
			f := t.files[rand.IntN(len(t.files))]
			i := rand.IntN(len(f.versions))
			t.check(f, i)
			if err := t.write(f, i); err != nil {
				return err
			}
		}
		t.gap.Beat()
		t.report.LongestGap = t.gap.LongestMS()
		verify.Do(t.sweep)
		say.Do(func() { vital.Say(t.report) })
	}
	t.sweep()
	return nil
}

// fill makes a version of a page.
func fill(b []byte, i int, version uint64) {
	x := uint64(i)<<32 ^ version*0x9e3779b97f4a7c15
	for at := 0; at < len(b); at += 8 {
		x = x*6364136223846793005 + 1442695040888963407
		binary.LittleEndian.PutUint64(b[at:], x)
	}
}

// write writes the next version of a page, and a line to the log.
func (t *table) write(f *file, i int) error {
	f.versions[i]++
	t.report.Written++
	if f.mapped != nil {
		fill(f.mapped[i*page:(i+1)*page], i, f.versions[i])
	} else {
		fill(t.buf, i, f.versions[i])
		if _, err := f.WriteAt(t.buf, int64(i)*page); err != nil {
			return err
		}
	}
	if t.log == nil {
		return nil
	}
	n, err := fmt.Fprintf(t.log, "%019d\n", t.logged/20)
	t.logged += int64(n)
	return err
}

// check compares a page with what was written last.
func (t *table) check(f *file, i int) {
	t.report.Checked++
	want := make([]byte, page)
	fill(want, i, f.versions[i])
	got := t.buf
	if f.mapped != nil {
		got = f.mapped[i*page : (i+1)*page]
	} else if _, err := f.ReadAt(got, int64(i)*page); err != nil {
		t.fault("read page %d of %s: %v", i, f.Name(), err)
		return
	}
	if string(got) != string(want) {
		t.fault("page %d of %s is not version %d", i, f.Name(), f.versions[i])
	}
}

func (t *table) fault(format string, args ...any) {
	if t.report.Faults++; t.report.Fault == "" {
		t.report.Fault = fmt.Sprintf(format, args...)
	}
}

// sweep checks all pages and the log.
func (t *table) sweep() {
	for _, f := range t.files {
		for i := range f.versions {
			t.check(f, i)
		}
	}
	all, err := io.ReadAll(io.NewSectionReader(t.log, 0, 1<<62))
	if err != nil || int64(len(all)) != t.logged {
		t.fault("the log has %d bytes, not %d, %v", len(all), t.logged, err)
	}
	for i := 0; i+20 <= len(all); i += 20 {
		if want := fmt.Sprintf("%019d\n", i/20); string(all[i:i+20]) != want {
			t.fault("line %d of the log is %q", i/20, all[i:i+20])
			break
		}
	}
	t.report.Sweeps++
}
