package move

import (
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/linux/thread"
)

// segment describes a piece that is System V memory in whole pages. The kernel names it after its key.
func (p SharedPiece) segment() (s sysv.Segment, is bool) {
	text, named := strings.CutPrefix(p.Name, "/SYSV")
	key, err := strconv.ParseUint(text, 16, 32)
	is = named && err == nil && p.Size > 0 && p.Size%image.PageSize == 0
	return sysv.Segment{ID: int(p.ID), Key: int32(key), Size: p.Size, Mode: 0o600}, is
}

// makeSegments makes those of the pieces that are segments in a new IPC namespace, and returns that and their files by ID.
// It returns neither if there are none or one cannot be made. The engine then copies them from memfds.
func makeSegments(pieces []SharedPiece) (ns *os.File, files map[uint64]*os.File) {
	pieces = slices.DeleteFunc(slices.Clone(pieces), func(p SharedPiece) bool { _, is := p.segment(); return !is })
	if len(pieces) == 0 {
		return nil, nil
	}
	files = map[uint64]*os.File{}
	err := thread.Doomed(func() error { return unix.Unshare(unix.CLONE_NEWIPC) }, func() (err error) {
		ns, err = os.Open(proc.Path(proc.ThisThread, "ns/ipc"))
		for i := 0; i < len(pieces) && err == nil; i++ {
			files[pieces[i].ID], err = makeSegment(pieces[i])
		}
		return err
	})
	if err != nil {
		osfile.CloseAll(append(slices.Collect(maps.Values(files)), ns))
		return nil, nil
	}
	return ns, files
}

// makeSegment makes a segment in the calling thread's namespace, and opens its memory.
func makeSegment(p SharedPiece) (*os.File, error) {
	s, _ := p.segment()
	memory, err := sysv.Make(s)
	if err != nil {
		return nil, err
	}
	file, err := sysv.Open(s.ID, os.O_RDWR)
	return file, errors.Join(err, unix.SysvShmDetach(memory))
}
