package criu

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
)

// hostSegment is a segment that a tree had in its host's IPC namespace. The engine makes it, and CRIU only attaches it.
type hostSegment struct {
	sysv.Segment
	memory        []byte // attached from its creation until the tree has it
	device, inode uint64 // of the directory that its Guard names
	here          bool   // it exists, and does not end with the tree's namespace
}

// create makes the host's segments in the IPC namespace of a CRIU that has had no request yet, and begins to fill them.
func (s *segments) create(ctx context.Context, criu int) error {
	if len(s.host) == 0 {
		return nil
	}
	ns, err := os.Open(proc.Path(criu, "ns/ipc"))
	if err != nil {
		return errs.New(errs.Failed, "restore: %w", err)
	}
	defer ns.Close()
	for _, h := range s.host {
		err := inIPC(ns, func() error { return h.make(proc.Path(criu, "root")) })
		if errors.Is(err, fs.ErrExist) {
			return errs.New(errs.Conflict, "restore: the id or key of System V segment %d has just been taken on this host: %w", h.ID, engine.ErrConflict).WithNext("try again")
		}
		if h.here = h.memory != nil && sharesIPC(criu); err == nil && s.files[uint64(h.ID)] == nil {
			err = s.read(ctx, h)
		}
		if err != nil {
			return errs.New(errs.Failed, "restore: make System V segment %d: %w", h.ID, err)
		}
	}
	s.begin(ctx, criu)
	return nil
}

// make creates the segment. PostgreSQL's gets the key under which a new server would look for it below that root.
func (h *hostSegment) make(root string) (err error) {
	if h.Guard != nil {
		if h.device, h.inode, err = sysv.IdentifyPostgres(root + string(h.Guard.Dir)); err != nil {
			return err
		}
		all, err := sysv.List()
		if err != nil {
			return err
		}
		h.Key = sysv.FreeKey(all, int32(h.inode))
	}
	h.memory, err = sysv.Make(h.Segment)
	return err
}

// read fills a segment from the images.
func (s *segments) read(ctx context.Context, h *hostSegment) error {
	whole := sysv.Whole(h.memory)
	return image.ReadPages(s.dir, image.Space{Kind: image.Shmem, ID: uint64(h.ID)}, func(at uint64, pages []byte) error {
		if at > uint64(len(whole)) || len(pages) > len(whole[at:]) {
			return engine.ErrBadImage
		}
		s.copied.Add(uint64(copy(whole[at:], pages)))
		return ctx.Err()
	})
}

// renewGuards completes the filled segments.
func (s *segments) renewGuards() {
	for _, h := range s.host {
		if h.Guard != nil {
			h.Guard.Renew(h.memory, h.device, h.inode)
		}
	}
}

func (s *segments) detach() {
	for _, memory := range s.attached {
		_ = unix.SysvShmDetach(memory) // it is attached
	}
	s.attached = nil
	for _, h := range s.host {
		if h.memory != nil {
			_ = unix.SysvShmDetach(h.memory) // it is attached
			h.memory = nil
		}
	}
}

// remove removes what create has made for a tree that will not run. s may be nil.
func (s *segments) remove() (err error) {
	if s == nil {
		return nil
	}
	for _, h := range s.host {
		if h.here {
			h.here, err = false, errors.Join(err, sysv.Remove(h.ID))
		}
	}
	return err
}
