package move

import (
	"context"
	"io"
	"time"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/transfer"
	"drover/worker/capture"
	"drover/worker/files"
)

// streamSink is where the capture of a move goes: into the stream to the target. It implements capture.MemorySink.
type streamSink struct {
	out   *outgoing
	pacer *pacer
	repay func() // returns the memory that a pass has borrowed for digests

	lastPass waiter // of files
	buf      []byte // for MapDumped
}

func (k *streamSink) Files(_ context.Context, _ files.List, write func(io.Writer) error) error {
	defer k.repay()
	k.lastPass = waiter{pacer: k.pacer}
	return k.out.changes(func(w io.Writer) error {
		k.lastPass.Writer = w
		return errs.Wrap(write(&k.lastPass), "carry the files")
	})
}

// filesCost returns what the files of the latest round have cost.
func (k *streamSink) filesCost(r capture.Round) FilesCost {
	found := r.Files
	return FilesCost{
		Sent: found.Sent, Took: r.FilesTook, Look: max(0, r.FilesTook-k.lastPass.took-found.Listening),
		Paced: k.lastPass.paced, Listening: found.Listening, Longest: found.Longest.Path, LongestTook: found.Longest.Took,
	}
}

func (*streamSink) BeginPages() error { return nil }

// EndPages frees the target's store slots of spaces that no longer exist. A tree that forks constantly would otherwise fill
// the store.
func (k *streamSink) EndPages(gone []image.Space) error {
	for _, s := range gone {
		if err := k.out.Drop(spaceOf(s)); err != nil {
			return err
		}
	}
	return nil
}

func (k *streamSink) Pages(s image.Space, addr uint64, data []byte) error {
	if s.Kind == image.Shmem {
		return k.out.Place(spaceOf(s), addr, data)
	}
	return k.out.Offer(spaceOf(s), addr, data)
}

func (k *streamSink) MapSpace(s image.Space) error { return k.out.Begin(spaceOf(s)) }

func (k *streamSink) MapUnchanged(s image.Space, addr uint64, flags uint32, pages uint64) error {
	return k.out.MapHole(spaceOf(s), addr, flags, pages)
}

func (k *streamSink) MapRead(s image.Space, addr uint64, flags uint32, data []byte) error {
	return k.out.Map(spaceOf(s), addr, flags, data)
}

// MapDumped sends the pages, because CRIU's files of pages do not travel.
func (k *streamSink) MapDumped(s image.Space, e image.Entry, content io.Reader) error {
	if k.buf == nil {
		k.buf = make([]byte, capture.ReadPages*image.PageSize)
	}
	for addr := e.Addr; addr < e.End(); {
		data := k.buf[:min(e.End()-addr, uint64(len(k.buf)))]
		if _, err := io.ReadFull(content, data); err != nil {
			return errs.New(errs.Failed, "read page %#x of %s: %w", addr, s, err)
		}
		if err := k.MapRead(s, addr, e.Flags, data); err != nil {
			return err
		}
		addr += uint64(len(data))
	}
	return nil
}

// fullDump returns where CRIU's pages go if it reads the memory itself: straight into the stream.
func (k *streamSink) fullDump() *capture.FullDump {
	return &capture.FullDump{Pages: &imageSink{out: k.out}, Delivers: true, Abandon: k.out.cut}
}

// waiter paces writes, and adds up how long they take.
type waiter struct {
	io.Writer
	pacer *pacer
	took  time.Duration
	paced time.Duration // part of took
}

func (w *waiter) Write(b []byte) (int, error) {
	begun := time.Now()
	w.paced += w.pacer.wait()
	n, err := w.Writer.Write(b)
	w.took += time.Since(begun)
	return n, err
}

// imageSink forwards a dump's pages to the stream.
type imageSink struct {
	out   *outgoing
	space transfer.Space
}

func (k *imageSink) Open(s image.Space) error {
	k.space = spaceOf(s)
	return k.out.Begin(k.space)
}

func (k *imageSink) Run(addr uint64, flags uint32, data []byte) error {
	return k.out.Map(k.space, addr, flags, data)
}

// Hole records pages that the dump omits. It refuses those that CRIU calls unchanged, because CRIU cannot know that.
func (k *imageSink) Hole(addr uint64, flags uint32, n uint64) error {
	if flags&image.PEParent != 0 {
		return errs.New(errs.Failed, "CRIU has left page %#x to a parent image, and the dump has none", addr)
	}
	return k.out.MapAbsent(k.space, addr, flags, n)
}

func (k *imageSink) Close() error { return nil }
