package files

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/proc"
	"drover/worker/internal/files/volumes"
)

type fileKey struct {
	volume int
	path   string
}

// signature detects whether a file may have changed. settled is false if its last change was so recent that another
// could get the same timestamps.
type signature struct {
	mode, uid, gid uint32
	inode          uint64
	size           int64
	mtime, ctime   int64
	settled        bool
}

// settledAfter is more than the coarsest time stamp a kernel gives (a jiffy of 10 ms).
const settledAfter = 100 * time.Millisecond

// WholeSender sends files whole, which is the only form that a host of drover's first release accepts. Its zero value
// is ready.
type WholeSender struct {
	Now  func() time.Time // nil is time.Now
	sent map[fileKey]signature
}

// Pass calls f for each file of the output and the volumes that has changed since the last pass. It remembers only the
// files that f accepted, so the next pass makes up for a failed one. Sockets are skipped, because CRIU recreates them.
func (s *WholeSender) Pass(ctx context.Context, name string, list List, pids func() []int, f func(CarriedFile, io.Reader) error) error {
	if s.sent == nil {
		s.sent = map[fileKey]signature{}
	}
	if s.Now == nil {
		s.Now = time.Now
	}
	c := carrier{sent: s.sent, send: f, mapped: mappedFiles(pids()), now: s.Now, opener: filelock.Sparing(pids)}
	for _, d := range slices.DeleteFunc(slices.Clone(list), func(d Dir) bool { return d.Number >= Root }) {
		root, err := d.openRoot()
		if err == nil {
			err = c.volume(ctx, d.Number, root)
		}
		if err != nil {
			return errs.Wrap(err, "carry the files of service %s in %s", name, d.Host)
		}
	}
	return nil
}

// carrier is one pass over a tree's files.
type carrier struct {
	sent   map[fileKey]signature
	mapped map[uint64]bool // inodes mapped writable and shared; their timestamps are unreliable
	send   func(CarriedFile, io.Reader) error
	now    func() time.Time
	opener *filelock.Opener
}

// volume sends a volume's changes and closes root. A directory follows its content, so that its times are set last.
// Deletions come at the end.
func (c carrier) volume(ctx context.Context, index int, root *os.Root) error {
	defer root.Close()
	there := map[string]bool{}
	if err := c.directory(ctx, root, index, ".", there); err != nil {
		return err
	}
	var missing []string
	for k := range c.sent {
		if k.volume == index && !there[k.path] {
			missing = append(missing, k.path)
		}
	}
	slices.Sort(missing)
	slices.Reverse(missing) // children before their directory
	for _, p := range missing {
		if err := c.send(CarriedFile{Volume: index, Path: p, Deleted: true}, strings.NewReader("")); err != nil {
			return err
		}
		delete(c.sent, fileKey{index, p})
	}
	return nil
}

func (c carrier) directory(ctx context.Context, root *os.Root, index int, path string, there map[string]bool) error {
	d, err := root.Open(path)
	if err != nil {
		return vanished(err)
	}
	entries, err := d.ReadDir(-1)
	d.Close()
	if err != nil {
		return vanished(err)
	}
	if err := c.restrict(root, index, path, there); err != nil {
		return err
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		if path == "." && index != Output && volumes.Own(e.Name()) {
			continue
		}
		p := filepath.Join(path, e.Name())
		if e.IsDir() {
			err = c.directory(ctx, root, index, p, there)
		} else {
			err = c.entry(root, index, p, there)
		}
		if err != nil {
			return err
		}
	}
	return c.entry(root, index, path, there)
}

// restrict sends a directory ahead of its content if it used to be a file or its access was narrowed. It is sent again
// afterwards.
func (c carrier) restrict(root *os.Root, index int, path string, there map[string]bool) error {
	info, err := root.Lstat(path)
	if err != nil {
		return vanished(err)
	}
	key := fileKey{index, path}
	old, known := c.sent[key]
	st, ok := info.Sys().(*unixStat)
	if !ok {
		return nil
	}
	sameAccess := old.mode&^st.Mode&0o777 == 0 && old.uid == st.Uid && old.gid == st.Gid
	if !known || old.mode&typeBits == unix.S_IFDIR && sameAccess {
		return nil
	}
	if err := c.entry(root, index, path, there); err != nil {
		return err
	}
	if now, known := c.sent[key]; known {
		now.settled = false
		c.sent[key] = now
	}
	return nil
}

// entry hands over one file, directory or link if it may have changed.
func (c carrier) entry(root *os.Root, index int, path string, there map[string]bool) error {
	info, err := root.Lstat(path)
	if err != nil {
		return vanished(err)
	}
	st, ok := info.Sys().(*unixStat)
	if !ok || info.Mode()&fs.ModeSocket != 0 {
		return nil
	}
	there[path] = true
	key, now := fileKey{index, path}, signed(st, c.now())
	if old, known := c.sent[key]; known && old == now && now.settled && !c.mapped[st.Ino] {
		return nil
	}
	file := CarriedFile{
		Volume: index, Path: path, Mode: st.Mode, UID: int(st.Uid), GID: int(st.Gid), Mtime: now.mtime,
	}
	var content io.Reader = strings.NewReader("")
	switch {
	case info.Mode().IsRegular():
		held, err := root.OpenFile(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
		if err != nil {
			return vanished(err)
		}
		defer held.Close()
		f, err := c.opener.Reopen(int(held.Fd()), path)
		if err != nil {
			return vanished(err)
		}
		defer f.Close()
		file.Size = info.Size()
		content = exactly(io.NewSectionReader(f, 0, file.Size), file.Size)
	case info.Mode()&fs.ModeSymlink != 0:
		if file.Link, err = root.Readlink(path); err != nil {
			return vanished(err)
		}
	}
	if err := c.send(file, content); err != nil {
		return err
	}
	c.sent[key] = now
	return nil
}

// exactly returns a reader of exactly size bytes. A file that is truncated meanwhile is padded with zeros, and sent
// again later.
func exactly(f io.Reader, size int64) io.Reader {
	return io.LimitReader(io.MultiReader(f, zeros{}), size)
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// vanished ignores the errors caused by a file disappearing during the scan.
func vanished(err error) error {
	return errs.Except(err, fs.ErrNotExist, unix.ENOTDIR, unix.ELOOP, filelock.ErrIrregular)
}

func signed(st *unixStat, now time.Time) signature {
	s := signature{
		mode: st.Mode, uid: st.Uid, gid: st.Gid, inode: st.Ino, size: st.Size,
		mtime: time.Unix(st.Mtim.Unix()).UnixNano(), ctime: time.Unix(st.Ctim.Unix()).UnixNano(),
	}
	s.settled = now.UnixNano()-s.ctime > int64(settledAfter)
	return s
}

// mappedFiles returns the inodes that the processes map writable and shared. After the first write to such a
// page, the kernel does not update the file's times until the page has been written back.
func mappedFiles(pids []int) map[uint64]bool {
	inodes := map[uint64]bool{}
	for _, pid := range pids {
		_ = proc.EachMapping(pid, func(m proc.Mapping) { // a process that has ended writes nothing
			if m.WritesFile() && m.Inode != 0 {
				inodes[m.Inode] = true
			}
		})
	}
	return inodes
}
