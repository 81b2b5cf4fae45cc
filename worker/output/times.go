package output

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
)

// A workload's output has no timestamps. timesFile records its size over time, so that `drover logs --since` can find
// where to start. The file moves with the output.
const (
	timesFile = ".drover-times"
	TendEvery = time.Second
	maxOfFile = 256 << 10 // above this size in bytes, the older half of timesFile is thinned out
)

// streams names a tree's streams, in the order of note.sizes.
var streams = []string{"stdout", "stderr"}

// note records the streams' sizes at one time.
type note struct {
	at    int64 // Unix time, in seconds
	sizes [2]int64
}

func (n note) String() string { return fmt.Sprintln(n.at, n.sizes[0], n.sizes[1]) }

// note adds a note if the output has changed since the last one.
func (k *Tender) note(dir string, now time.Time) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	n := note{at: now.Unix()}
	for i, s := range streams {
		if info, err := root.Lstat(s); err == nil {
			n.sizes[i] = info.Size()
		}
	}
	if n.sizes == k.noted {
		return nil
	}
	f, err := openOutput(root, timesFile, os.O_CREATE|os.O_RDWR|os.O_APPEND)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > maxOfFile {
		if err := thinOut(f); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(f, n.String()); err != nil {
		return err
	}
	k.noted = n.sizes
	return nil
}

// thinOut drops every other note of the older half.
func thinOut(f *os.File) error {
	all := readNotes(f)
	var kept bytes.Buffer
	for i, n := range all {
		if i >= len(all)/2 || i%2 == 0 {
			kept.WriteString(n.String())
		}
	}
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.Write(kept.Bytes())
	return err
}

// readNotes returns the notes sorted by time. It skips malformed lines, since the tree can write to the file.
func readNotes(f *os.File) (all []note) {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 2*maxOfFile))
	if err != nil {
		return nil
	}
	for line := range bytes.Lines(text) {
		var n note
		if _, err := fmt.Sscanln(string(line), &n.at, &n.sizes[0], &n.sizes[1]); err == nil && n.sizes[0] >= 0 && n.sizes[1] >= 0 {
			all = append(all, n)
		}
	}
	slices.SortStableFunc(all, func(a, b note) int { return int(a.at - b.at) })
	return all
}

// writtenBy returns a stream's size at or shortly before the given time, rounded down to the start of a line.
func writtenBy(root *os.Root, stream *os.File, name string, at time.Time) (int64, error) {
	f, err := openOutput(root, timesFile, os.O_RDONLY)
	if errs.KindOf(err) == errs.NotFound {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size := int64(0)
	for _, n := range readNotes(f) {
		if n.at > at.Unix() {
			break
		}
		size = n.sizes[slices.Index(streams, name)]
	}
	info, err := stream.Stat()
	if err != nil || size > info.Size() { // the stream was truncated
		return 0, err
	}
	return lineAt(stream, size)
}

// lineAt returns the start of the line that contains offset at.
func lineAt(f *os.File, at int64) (int64, error) {
	b := make([]byte, min(at, 64<<10))
	if _, err := f.ReadAt(b, at-int64(len(b))); err != nil {
		return 0, err
	}
	return at - int64(len(b)) + int64(bytes.LastIndexByte(b, '\n')) + 1, nil
}

// Tender notes the size of one workload's output over time, and trims it. It is used by one goroutine.
type Tender struct {
	noted [2]int64 // the sizes in the last note
	full  bool     // it has warned that trimming fails
}

// Tend records the size of the output in dir, and trims each stream to at most limit bytes. Call it every TendEvery.
func (k *Tender) Tend(dir string, limit int64, now time.Time, log *slog.Logger) {
	if err := k.note(dir, now); err != nil {
		log.Debug("cannot record the size of a workload's output", "error", err)
	}
	if err := trimOutput(dir, limit); err != nil && !k.full {
		k.full = true
		log.Warn("a workload's output is not kept within its limit", "error", err)
	}
}
