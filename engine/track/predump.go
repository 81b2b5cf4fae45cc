package track

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/image"
	"drover/internal/linux/osfile"
)

// PreDumper is the part of engine.Engine that the soft-dirty tracker needs.
type PreDumper interface {
	PreDump(ctx context.Context, req engine.PreDumpRequest) (engine.Stats, error)
}

// NewSoftDirty returns a tracker that finds written pages by the kernel's soft-dirty bits.
//
// If e is nil, it reads the bits itself, is Exact, and ignores o and dir. That needs engine.Features.DirtyBits. It hashes
// shared memory and the processes that it cannot watch, which RoundStats names.
//
// Otherwise it uses the engine's pre-dump, which stops the tree while it scans. That needs engine.Features.SoftDirty. It
// keeps the last round's images in dir, which must be empty and its own; Close removes them.
//
// A pre-dump misses pages that mremap has moved together with their page table, because the kernel sets no soft-dirty
// bits for them (move_normal_pmd in mm/mremap.c). A dump with its Parent misses them too, so drover does not use it.
func NewSoftDirty(e PreDumper, t engine.Tree, o engine.Options, dir string) Tracker {
	if e == nil {
		return newExact(t, bitsMethod{}, slog.Default())
	}
	return &preDumper{engine: e, tree: t, options: o, dir: dir}
}

type preDumper struct {
	engine  PreDumper
	tree    engine.Tree
	options engine.Options
	dir     string
	rounds  int
	parent  string // the last round's images, "" before the first
}

func (s *preDumper) Name() string { return "softdirty" }

// Parent implements Tracker. The path is absolute.
func (s *preDumper) Parent() string { return s.parent }

func (s *preDumper) Close() error { return s.remove(s.parent) }

func (s *preDumper) remove(dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove a round's images: %w", err)
	}
	return nil
}

func (s *preDumper) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (RoundStats, error) {
	begin := time.Now()
	dir := filepath.Join(s.dir, fmt.Sprintf("round-%d", s.rounds))
	s.rounds++
	if err := os.Mkdir(dir, 0o700); err != nil {
		return RoundStats{Tracker: s.Name()}, fmt.Errorf("make a round's directory: %w", err)
	}
	stats, err := s.preDump(ctx, dir, &counting{emit: emit})
	stats.Tracker, stats.Took = s.Name(), time.Since(begin)
	last := s.parent
	if err != nil { // the bits may be cleared for pages that were not emitted, so the next round must be full
		s.parent = ""
		return stats, errors.Join(err, s.remove(dir), s.remove(last))
	}
	s.parent = dir
	return stats, s.remove(last) // only its inventory was needed, and only by this round
}

// preDump runs one pre-dump and sends its pages to sink.
func (s *preDumper) preDump(ctx context.Context, dir string, sink *counting) (stats RoundStats, err error) {
	images, err := os.Open(dir)
	if err != nil {
		return stats, fmt.Errorf("open a round's directory: %w", err)
	}
	defer images.Close()
	server, client, err := osfile.SocketPair(unix.SOCK_STREAM, "pages")
	if err != nil {
		return stats, fmt.Errorf("make a socket for a round's pages: %w", err)
	}
	defer client.Close()
	served := make(chan error, 1)
	go func() {
		defer server.Close() // an error from emit ends the pre-dump
		served <- image.ServePages(server, sink, func(image.Space) bool { return s.parent != "" })
	}()
	req := engine.PreDumpRequest{Tree: s.tree, Options: s.options, Images: images, Pages: client, Parent: s.parent}
	did, err := s.engine.PreDump(ctx, req)
	client.Close() // on success, all pages have been acknowledged
	taken := <-served
	switch {
	case sink.failed != nil:
		return stats, sink.failed // emit's own error, which broke the pre-dump
	case err != nil:
		return stats, err
	case taken != nil:
		return stats, errs.New(errs.KindOf(taken), "round of pid %d: %w", s.tree.Pid, taken)
	}
	stats.Scanned, stats.Emitted, stats.Processes = did.PagesScanned, sink.pages, len(sink.processes)
	return stats, nil
}

// counting is an image.PageSink that counts pages and passes them to emit.
type counting struct {
	emit      func(image.Space, uint64, []byte) error
	space     image.Space
	pages     uint64
	processes map[uint64]bool
	failed    error
}

func (c *counting) Open(s image.Space) error {
	c.space = s
	if s.Kind == image.Process {
		if c.processes == nil {
			c.processes = map[uint64]bool{}
		}
		c.processes[s.ID] = true
	}
	return nil
}

func (c *counting) Run(addr uint64, _ uint32, data []byte) error {
	c.pages += uint64(len(data) / image.PageSize)
	c.failed = c.emit(c.space, addr, data)
	return c.failed
}

func (c *counting) Hole(uint64, uint32, uint64) error { return nil }

func (c *counting) Close() error { return nil }
