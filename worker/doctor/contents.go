package doctor

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/doctor/digest"
	"drover/worker/mounts"
)

// readFor bounds how long one look reads files to compare them. What is left is read when it looks again.
const readFor = 15 * time.Second

// needsDigest says whether only its content tells a file from another one: programs and libraries have a build-id, and of a file that the tree
// overwrites no copy will do.
func needsDigest(f workerapi.File) bool {
	return f.Mode&unix.S_IFMT == unix.S_IFREG && f.Size > 0 && f.BuildID == "" && (!f.Append || f.Grows)
}

// digestFiles digests those of the files that which names, each opened by open.
func digestFiles(ctx context.Context, c *digest.Cache, files []*workerapi.File, open func(workerapi.File) (*os.File, error)) {
	wanted := make([]digest.File, len(files))
	for i, f := range files {
		wanted[i] = digest.File{Size: f.Size, Open: func() (*os.File, error) { return open(*f) }}
	}
	for i, sum := range c.Sums(ctx, wanted, readFor) {
		files[i].Digest, files[i].Unread = sum.Digest, sum.Left
	}
}

// link is where a file of the tree can be opened, and what it must be.
type link struct {
	name string
	id   inode
	more bool // it is open elsewhere, too
}

// contents adds to the tree's files what tells whether another host has the same.
func (l *inspection) contents(ctx context.Context, c *digest.Cache) error {
	root, m, err := l.view()
	if err != nil {
		return err
	}
	var files []*workerapi.File
	for i := range l.inv.Files {
		f := &l.inv.Files[i]
		v, _ := volumeOf(l.spec, f.Path)
		if o, ok := originOf(root, m, f.Path); ok && (v.Shared || isDistributed(&o)) {
			f.Origin = &o
		}
		if needsDigest(*f) {
			files = append(files, f)
		}
	}
	digestFiles(ctx, c, files, func(f workerapi.File) (*os.File, error) { return l.open(root, f.Path) })
	return ctx.Err()
}

// view returns what leads to the root directory that the tree's paths begin at, and the mounts that are seen from there.
func (l *inspection) view() (root string, m mounts.Table, err error) {
	if !l.inv.OwnMountNS {
		m, err = mounts.Own()
		return "/", m, err
	}
	pid := l.procs[0].pid
	m, err = mounts.Of(strconv.Itoa(pid))
	return proc(pid, "root"), m, err
}

// open opens a file that the tree has open or mapped, or had: the name may lead to another one by now.
func (l *inspection) open(root, path string) (*os.File, error) {
	at := l.links[path]
	for _, name := range []string{at.name, filepath.Join(root, path)} {
		held, err := os.OpenFile(name, unix.O_PATH, 0)
		if err != nil {
			continue
		}
		f, id, err := reopen(held)
		held.Close()
		if err == nil && id == at.id {
			return f, nil
		}
		f.Close()
	}
	return nil, errs.New(errs.NotFound, "%s cannot be opened any more", path)
}

// reopen opens a file for reading that is held by O_PATH, if it is a regular one: opening another kind may do something.
func reopen(held *os.File) (*os.File, inode, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(held.Fd()), &st); err != nil {
		return nil, inode{}, err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil, inode{}, errs.New(errs.Invalid, "%s is no regular file", held.Name())
	}
	f, err := os.Open("/proc/self/fd/" + strconv.Itoa(int(held.Fd())))
	return f, inode{st.Dev, st.Ino}, err
}

// digestFiles digests those of this host's files that only their content tells from the source's.
func (p *place) digestFiles(ctx context.Context, inv workerapi.Inventory, r *roots, c *digest.Cache) {
	var files []*workerapi.File
	for _, want := range inv.Files {
		have, here := p.files[want.Path]
		if have.Unread > 0 && compare(inv, want, have, here).unread {
			files = append(files, &have)
		}
	}
	digestFiles(ctx, c, files, func(f workerapi.File) (*os.File, error) {
		held, err := r.open(f.Path)
		if err != nil {
			return nil, err
		}
		defer held.Close()
		opened, _, err := reopen(held)
		return opened, err
	})
	for _, f := range files {
		p.files[f.Path] = *f
	}
}
