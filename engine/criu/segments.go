package criu

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/sysv"
)

// segments fills System V shared memory from files that the caller gives to a restore. CRIU creates the segments empty,
// with the tree's IPC namespace, and rebuilds the processes while they are being filled. Those of the host's
// namespace are in segments_host.go, and those that need no copy in segments_ready.go.
type segments struct {
	dir    string // of the images
	host   []*hostSegment
	files  map[uint64]*os.File // by segment id; the caller owns them
	copied atomic.Uint64       // in bytes
	stop   context.CancelFunc
	ended  func() error // waits until the segments are filled; nil before begin

	attached [][]byte             // those that were ready, until the tree has them
	join     []*rpc.JoinNamespace // their namespace
}

// newSegments changes the images in dir so that CRIU creates the segments empty, and looks up their content in files,
// which is keyed like engine.RestoreRequest.Inherit.
func newSegments(dir string, files map[string]*os.File) (*segments, error) {
	names, err := image.LeaveSegments(dir)
	if err != nil {
		return nil, errs.New(errs.Invalid, "restore: %w", err)
	}
	host, err := sysv.Load(dir)
	if err != nil {
		return nil, errs.New(errs.Invalid, "restore: %w", err)
	}
	s := &segments{dir: dir, files: map[uint64]*os.File{}}
	for _, h := range host {
		s.host = append(s.host, &hostSegment{Segment: h})
	}
	for id, name := range names {
		if s.files[id] = files[image.MemfdKey(name)]; s.files[id] == nil {
			return nil, errs.New(errs.Invalid, "restore: the content of System V memory %d is missing", id)
		}
	}
	return s, nil
}

// begin starts filling the segments in the IPC namespace of pid, in the background, unless that has begun.
func (s *segments) begin(ctx context.Context, pid int) {
	if len(s.files) == 0 || s.ended != nil {
		return
	}
	ctx, s.stop = context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- s.fill(ctx, pid) }()
	s.ended = sync.OnceValue(func() error { return <-ended })
}

// end waits until the segments are filled, and returns the error if that failed.
func (s *segments) end() error {
	if s.ended == nil && len(s.files) > 0 {
		return errs.New(errs.Failed, "restore: CRIU has not said that it has made the System V memory")
	}
	if s.ended != nil && s.ended() != nil {
		return s.ended()
	}
	s.renewGuards()
	return nil
}

// giveUp cancels the filling, waits for it to stop, and lets go of the segments.
func (s *segments) giveUp() {
	if s.ended != nil {
		s.stop()
		_ = s.ended()
	}
	s.detach()
}

func (s *segments) fill(ctx context.Context, pid int) error {
	for id, from := range s.files {
		to, err := openSegment(pid, int(id))
		if err == nil {
			err = s.copy(ctx, to, from)
			to.Close()
		}
		if err != nil {
			return errs.New(errs.Failed, "restore: fill System V memory %d: %w", id, err)
		}
	}
	return nil
}

// openSegment opens the memory file that backs a segment in the IPC namespace of pid.
func openSegment(pid, id int) (file *os.File, err error) {
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/ipc", pid))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	err = inIPC(ns, func() (err error) {
		file, err = sysv.Open(id, os.O_RDWR)
		return err
	})
	return file, err
}

const (
	fillBlock = 256 << 10 // bytes per copy; small enough to stay in a CPU cache
	fillers   = 4         // number of concurrent copies
)

// copy moves the pages of one memory file to another. It frees each block in the source, so that little memory is held
// twice.
func (s *segments) copy(ctx context.Context, to, from *os.File) error {
	pages, err := track.Pages(from)
	if err != nil {
		return err
	}
	blocks := make(chan image.Range)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(blocks)
		for _, r := range pages {
			for ; r.Start < r.End; r.Start += fillBlock {
				select {
				case blocks <- image.Range{Start: r.Start, End: min(r.End, r.Start+fillBlock)}:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
		return nil
	})
	for range fillers {
		g.Go(func() error {
			buf := make([]byte, fillBlock)
			for r := range blocks {
				b := buf[:r.End-r.Start]
				_, err := from.ReadAt(b, int64(r.Start))
				if err == nil {
					_, err = to.WriteAt(b, int64(r.Start))
				}
				if err == nil {
					const remove = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
					err = unix.Fallocate(int(from.Fd()), remove, int64(r.Start), int64(len(b)))
				}
				if err != nil {
					return err
				}
				s.copied.Add(uint64(len(b)))
			}
			return nil
		})
	}
	return g.Wait()
}
