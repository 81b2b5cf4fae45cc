package files

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"path/filepath"
	"sync"

	"drover/worker/files/mirror"
)

// Sender sends the changes of a tree's files, in passes. One goroutine makes the passes.
type Sender struct {
	source *mirror.Source
	log    *slog.Logger

	mu    sync.Mutex
	tmpfs *inMemory // nil until Meet is called
}

// NewSender returns a sender whose first pass sends everything.
func NewSender(log *slog.Logger) *Sender { return &Sender{source: mirror.NewSource(), log: log} }

// Close frees the sender's watches and descriptors. s may be nil.
func (s *Sender) Close() {
	if s != nil {
		s.source.Close()
		s.mounts().close()
	}
}

func (s *Sender) mounts() *inMemory {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tmpfs
}

// Meet makes later passes send these tmpfs mounts too, and takes ownership of their directories. It reports whether they
// differ from those of the last call.
func (s *Sender) Meet(here []OpenedTmpfs) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tmpfs == nil {
		watch, err := mirror.NewWatch()
		if err != nil {
			s.log.Warn("all tmpfs files will be read during the freeze", "error", err)
		}
		s.tmpfs = &inMemory{watch: watch}
	}
	return s.tmpfs.meet(here)
}

// Tmpfs describes the mounts that it sends. s may be nil.
func (s *Sender) Tmpfs() (all []Tmpfs) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.tmpfs.list()
}

// External returns the options that exclude the tmpfs mounts that s sends from a dump. s may be nil.
func (s *Sender) External() (all []string) {
	for _, t := range s.Tmpfs() {
		all = append(all, "mnt["+t.Inside+"]:"+TmpfsKey(t.Number))
	}
	return all
}

// Pass writes to out what has changed in the directories and the tmpfs mounts. pids lists the tree's processes.
// found.Longest, the slowest file, has the path at which the tree sees it.
func (s *Sender) Pass(ctx context.Context, list List, pids func() []int, opts mirror.PassOptions, out io.Writer) (found mirror.Found, err error) {
	memory := s.mounts()
	opts.Writers = mirror.FindWriters(opts.When, memory.watched(), pids)
	if layer, has := list.Find(Layer); has {
		opts.Writers.InLayer(layer.Host, pids())
	}
	all, err := list.Open()
	if err == nil {
		var own []mirror.Volume
		own, err = memory.volumes(opts.Last)
		all = append(all, own...)
	}
	defer CloseAll(all)
	if err == nil {
		found, err = s.source.Pass(ctx, all, opts, out)
	}
	if f := &found.Longest; f.Path != "" {
		d, listed := list.Find(f.Volume)
		if !listed {
			d.Inside = memory.all[firstTmpfs-f.Volume].Inside
		}
		f.Path = filepath.Join(d.Inside, f.Path)
	}
	return found, err
}

// Ask asks the other end of conn for earlier versions of the files, as mirror.Source.Ask does.
func (s *Sender) Ask(ctx context.Context, list List, reserve func(need int64) int64, conn io.ReadWriter) (int64, error) {
	all, err := list.Open()
	defer CloseAll(all)
	if err != nil {
		return 0, err
	}
	return s.source.Ask(ctx, all, reserve, conn)
}

// CopyOnce streams a full copy of unchanging directories to apply.
func CopyOnce(ctx context.Context, from []mirror.Volume, apply func(in io.Reader) error) error {
	source := mirror.NewSource()
	defer source.Close()
	opts := mirror.PassOptions{
		When: mirror.Still, Last: true, Writers: mirror.FindWriters(mirror.Still, nil, func() []int { return nil }),
		Lend: func(int64) int64 { return 0 }, // there is no second pass
	}
	return Pipe(func(out io.Writer) error { _, err := source.Pass(ctx, from, opts, out); return err }, apply)
}

// Unpack fills the directories that open returns from stored copies, which are all encrypted or all plain.
func Unpack(ctx context.Context, stored []mirror.Volume, open func(mirror.Copy) (mirror.Volume, error)) error {
	if len(stored) > 0 && stored[0].Key == nil {
		return CopyOnce(ctx, stored, func(in io.Reader) error { return mirror.Apply(ctx, in, open) })
	}
	for _, from := range stored {
		to, err := open(mirror.Copy{Number: from.Number})
		if err != nil {
			return err
		}
		if err := errors.Join(mirror.Unpack(ctx, from, to), to.Dir.Close()); err != nil {
			return err
		}
	}
	return nil
}

// Pipe streams what send writes to apply, and returns the error of the one that failed first.
func Pipe(send func(io.Writer) error, apply func(io.Reader) error) error {
	r, w := io.Pipe()
	applied := make(chan error, 1)
	go func() {
		err := apply(r)
		r.CloseWithError(err)
		applied <- err
	}()
	err := send(w)
	w.CloseWithError(err)
	if failed := <-applied; failed != nil && (err == nil || errors.Is(err, failed)) {
		return failed
	}
	return err
}
