package workloads

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/workload"
)

// A workload's output has no times in it. Beside it, in the file timesFile, stands when there was how much of it, so that `drover logs --since` finds a
// place to begin at. The file moves along with the output.
const (
	timesFile  = ".drover-times"
	noteEvery  = time.Second
	mostOfFile = 256 << 10 // then the older half of the notes is thinned out
)

// streams are a tree's, in the order of a note's sizes.
var streams = []string{"stdout", "stderr"}

// note says that at a time the streams had those sizes.
type note struct {
	at    int64 // Unix time, in seconds
	sizes [2]int64
}

func (n note) String() string { return fmt.Sprintln(n.at, n.sizes[0], n.sizes[1]) }

// noteOutput notes how much the trees that run here have written, and keeps that within its limit, until ctx of the host is done.
func (h *Host) noteOutput() {
	tick := time.NewTicker(noteEvery)
	defer tick.Stop()
	for {
		select {
		case <-h.ctx.Done():
			return
		case now := <-tick.C:
			for _, e := range h.writing() {
				if err := e.noteOutput(h.store.output(e.name), now); err != nil {
					h.log.Debug("cannot record the size of a workload's output", "workload", e.name, "error", err)
				}
				if err := trimOutput(h.store.output(e.name), h.cfg.OutputLimit); err != nil && !e.full {
					e.full = true
					h.log.Warn("a workload's output is not kept within its limit", "workload", e.name, "error", err)
				}
			}
		}
	}
}

// writing returns the workloads that may write output now.
func (h *Host) writing() (all []*entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.all {
		if e.rec.Spec.Kind == workload.Run && e.rec.State == workload.Running {
			all = append(all, e)
		}
	}
	return all
}

// noteOutput adds a note if the output has changed since the last one. It is called by one goroutine only.
func (e *entry) noteOutput(dir string, now time.Time) error {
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
	if n.sizes == e.noted {
		return nil
	}
	f, err := openOutput(root, timesFile, os.O_CREATE|os.O_RDWR|os.O_APPEND)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > mostOfFile {
		if err := thinOut(f); err != nil {
			return err
		}
	}
	if _, err := io.WriteString(f, n.String()); err != nil {
		return err
	}
	e.noted = n.sizes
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

// readNotes returns the notes by their times. What is no note, which a tree may have put there, is left out.
func readNotes(f *os.File) (all []note) {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 2*mostOfFile))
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

// writtenBy returns how much of a stream there was at a time, or a little earlier: what came later begins there, on a line of its own.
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
	if err != nil || size > info.Size() { // it was cut short, and begins again
		return 0, err
	}
	return lineAt(stream, size)
}

// lineAt returns where the line begins that the byte before at belongs to, or at if that one ends a line.
func lineAt(f *os.File, at int64) (int64, error) {
	b := make([]byte, min(at, 64<<10))
	if _, err := f.ReadAt(b, at-int64(len(b))); err != nil {
		return 0, err
	}
	return at - int64(len(b)) + int64(bytes.LastIndexByte(b, '\n')) + 1, nil
}
