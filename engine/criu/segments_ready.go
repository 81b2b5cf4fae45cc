package criu

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/sysv"
)

// useReady takes the segments that the caller has made and filled in an IPC namespace (engine.IPC), as far as they are
// those of the images. The tree then joins that namespace, and CRIU restores the rest into it.
func (s *segments) useReady(ns *os.File) error {
	if ns == nil || len(s.host) > 0 || len(s.files) == 0 {
		return nil
	}
	wanted, err := image.ReadSegments(s.dir)
	if err != nil {
		return errs.New(errs.Invalid, "restore: %w", err)
	}
	var ready []image.Segment
	err = inIPC(ns, func() (err error) {
		ready, err = s.keepOnly(wanted)
		return err
	})
	if err == nil && len(ready) > 0 {
		err = image.AttachSegments(s.dir, ready)
		s.join = []*rpc.JoinNamespace{{Ns: new("ipc"), NsFile: new(fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.Fd()))}}
	}
	return errs.WrapAs(errs.Failed, err, "restore: use the System V memory that is in place")
}

// keepOnly gives the wanted segments of the calling thread's namespace their owners and modes, and returns them. It
// removes the others; their files stay readable.
func (s *segments) keepOnly(wanted []image.Segment) (ready []image.Segment, err error) {
	there, err := sysv.List()
	if err != nil {
		return nil, err
	}
	for _, have := range there {
		i := slices.IndexFunc(wanted, func(w image.Segment) bool {
			return w.ID == uint64(have.ID) && w.Key == have.Key && w.Size == have.Size && s.files[w.ID] != nil
		})
		if i < 0 {
			err = errors.Join(err, sysv.Remove(have.ID))
			continue
		}
		memory, failed := unix.SysvShmAttach(have.ID, 0, unix.SHM_RDONLY) // or the tree's shm_rmid_forced would end it
		if failed != nil {
			return nil, failed
		}
		w := wanted[i]
		s.attached, ready = append(s.attached, memory), append(ready, w)
		delete(s.files, w.ID)
		err = errors.Join(err, sysv.Give(have.ID, w.UID, w.GID, w.Mode))
	}
	return ready, err
}
