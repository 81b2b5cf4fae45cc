package prepare

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/filecopy"
	"drover/internal/linux/osfile"
	"drover/internal/linux/owned"
	workerapi "drover/worker/api"
)

const (
	// draftName is the directory beside its destination in which a copy is made. The next copy removes one that a crash
	// has left.
	draftName   = ".drover-prepare"
	pieceWithin = time.Minute // else the copy is given up
	diskReserve = 16 << 20    // bytes that a copy leaves free
)

// Receiver takes copies of files, one at a time. The zero value is ready to use.
type Receiver struct {
	mu      sync.Mutex
	current *incoming
}

// incoming is a copy that is being unpacked.
type incoming struct {
	id     string
	offset int64
	stream *io.PipeWriter
	idle   *time.Timer
	ended  chan error
}

// Receive implements workerapi.Calls.ReceiveNeeded.
func (r *Receiver) Receive(p workerapi.NeededPiece) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.File != nil {
		if !mayCopy(p.File.Path) {
			return notCopied(p.File.Path)
		}
		_ = r.endLocked() // its sender has gone
		from, to := io.Pipe()
		in := &incoming{id: p.Copy, stream: to, idle: time.AfterFunc(pieceWithin, func() { _ = to.Close() }), ended: make(chan error, 1)}
		go func() {
			in.ended <- unpack(*p.File, from)
			_ = from.Close()
		}()
		r.current = in
	}
	in := r.current
	if in == nil || in.id != p.Copy || in.offset != p.Offset {
		return errs.New(errs.Conflict, "the copy was interrupted").WithNext("repeat the command")
	}
	in.idle.Reset(pieceWithin)
	in.offset += int64(len(p.Data))
	if _, err := in.stream.Write(p.Data); err != nil || p.Last {
		return r.endLocked()
	}
	return nil
}

// endLocked ends the current stream, and returns the result of its copy.
func (r *Receiver) endLocked() error {
	in := r.current
	if r.current = nil; in == nil {
		return nil
	}
	in.idle.Stop()
	return cmp.Or(in.stream.Close(), <-in.ended)
}

// unpack puts those files of a tar stream in place that this host lacks, once all are on its disk.
func unpack(file workerapi.NeededFile, stream io.Reader) error {
	dir, absent, err := nearestParent(file.Path)
	if err != nil {
		return err
	}
	defer dir.Close()
	var disk unix.Statfs_t
	if unix.Fstatfs(int(dir.Fd()), &disk) == nil && int64(disk.Bavail)*disk.Bsize < file.Bytes+diskReserve {
		return errs.New(errs.Refused, "the disk of %s has less than %d MiB free", dir.Name(), (file.Bytes+diskReserve)>>20).
			WithNext("make room there, and repeat the command")
	}
	path := filepath.Join(osfile.Path(dir), draftName)
	if err := cmp.Or(os.RemoveAll(path), os.Mkdir(path, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(path)
	draft, err := owned.Open(path)
	if err != nil {
		return err
	}
	defer draft.Close()
	into := osfile.Path(draft)
	for i, name := range absent {
		like := workerapi.Permissions{Mode: 0o700}
		if above := len(absent) - 1 - i; above < len(file.Parents) {
			like = file.Parents[above]
		}
		into = filepath.Join(into, name)
		if err := cmp.Or(os.Mkdir(into, 0o700), os.Chown(into, like.UID, like.GID), unix.Chmod(into, like.Mode)); err != nil {
			return err
		}
	}
	how := filecopy.Unpacking{Top: filepath.Base(file.Path), Owners: true, Skipped: func(string) {}}
	if _, err := filecopy.Unpack(stream, into+"/", how); err != nil {
		return err
	}
	if err := unix.Syncfs(int(dir.Fd())); err != nil {
		return err
	}
	return moveMissing(draft, dir)
}

// nearestParent opens the innermost directory above a path that exists. absent names those below it, the outermost first.
func nearestParent(path string) (dir *os.File, absent []string, err error) {
	for {
		path = filepath.Dir(path)
		if dir, err = owned.Reach(path); !errors.Is(err, fs.ErrNotExist) || path == "/" {
			return dir, absent, err
		}
		absent = append([]string{filepath.Base(path)}, absent...)
	}
}

// moveMissing moves what one directory has and another lacks, at any depth. It follows no link.
func moveMissing(from, to *os.File) error {
	entries, err := os.ReadDir(osfile.Path(from))
	if err != nil {
		return err
	}
	for _, e := range entries {
		err := unix.Renameat2(int(from.Fd()), e.Name(), int(to.Fd()), e.Name(), unix.RENAME_NOREPLACE)
		if errors.Is(err, unix.EEXIST) && e.IsDir() {
			err = moveMissingBelow(from, to, e.Name())
		}
		if err = errs.Except(err, unix.EEXIST, unix.ENOTDIR); err != nil {
			return errs.New(errs.Failed, "%s: %w", e.Name(), err).WithNext("copy it by hand, and repeat the command")
		}
	}
	return to.Sync()
}

func moveMissingBelow(from, to *os.File, name string) error {
	var inner [2]*os.File
	for i, dir := range []*os.File{from, to} {
		f, err := os.OpenFile(filepath.Join(osfile.Path(dir), name), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		inner[i] = f
	}
	return moveMissing(inner[0], inner[1])
}
