package prepare

import (
	"bufio"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/filecopy"
	"drover/internal/linux/osfile"
	"drover/internal/linux/owned"
	workerapi "drover/worker/api"
)

const (
	mostBytes  = 4 << 30 // of one directory; more is taken for data
	pieceBytes = 1 << 20
)

// Send implements workerapi.Calls.SendNeeded.
func Send(file workerapi.NeededFile, send func([]byte) error) error {
	if !mayCopy(file.Path) {
		return notCopied(file.Path)
	}
	return pack(file, send)
}

func notCopied(path string) error {
	return errs.New(errs.Invalid, "%.200q is not copied between hosts", path)
}

func pack(file workerapi.NeededFile, send func([]byte) error) error {
	parent, name := filepath.Split(file.Path)
	dir, err := owned.Reach(parent)
	if err != nil {
		return err
	}
	defer dir.Close()
	out := bufio.NewWriterSize(sender(send), pieceBytes)
	_, err = filecopy.Pack(out, filepath.Join(osfile.Path(dir), name), filecopy.Packing{
		Skipped: func(string) {},
		Except:  func(name string) bool { return isLeftOut(file, parent+name) },
		Edit:    func(st *unix.Stat_t) { giveToRoot(file, st) },
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

type sender func([]byte) error

func (s sender) Write(p []byte) (int, error) { return len(p), s(p) }

// isLeftOut reports whether a path in a directory is data, or something that drover has set aside.
func isLeftOut(file workerapi.NeededFile, path string) bool {
	return slices.Contains(file.Except, path) || strings.Contains(filepath.Base(path), ".drover-")
}

// giveToRoot replaces owners that are not the workload's. On another host their numbers may be anybody's.
func giveToRoot(file workerapi.NeededFile, st *unix.Stat_t) {
	if st.Uid != 0 && !slices.Contains(file.UIDs, int(st.Uid)) {
		st.Uid, st.Mode = 0, st.Mode&^unix.S_ISUID
	}
	if st.Gid != 0 && !slices.Contains(file.GIDs, int(st.Gid)) {
		st.Gid, st.Mode = 0, st.Mode&^unix.S_ISGID
	}
}
