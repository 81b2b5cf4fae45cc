package doctor

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/digest"
	"drover/worker/internal/host/mounts"
)

// readFor bounds how long one check hashes files. The next check continues where it stopped.
const readFor = 15 * time.Second

// needsDigest reports whether a file must be compared by content. Programs and libraries have a build-id instead, and
// no copy can stand in for a file that the tree overwrites.
func needsDigest(f workerapi.File) bool {
	return f.Mode&unix.S_IFMT == unix.S_IFREG && f.Size > 0 && f.BuildID == "" && (!f.Append || f.Grows)
}

// digestFiles sets Digest and Unread for files, opening each with open.
func digestFiles(ctx context.Context, c *digest.Cache, files []*workerapi.File, open func(workerapi.File) (*os.File, error)) {
	wanted := make([]digest.File, len(files))
	for i, f := range files {
		wanted[i] = digest.File{Size: f.Size, Open: func() (*os.File, error) { return open(*f) }}
	}
	for i, sum := range c.Sums(ctx, wanted, readFor) {
		files[i].Digest, files[i].Unread = sum.Digest, sum.Left
	}
}

// link is the /proc path of one of the tree's files, and its expected inode.
type link struct {
	name string
	id   inode
	more bool // it is open elsewhere, too
}

// contents adds digests and origins to the tree's files, for comparison on the target.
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

// view returns a path to the tree's root directory, and the mounts visible from there.
func (l *inspection) view() (root string, m mounts.Table, err error) {
	if !l.inv.OwnMountNS {
		m, err = mounts.Own()
		return "/", m, err
	}
	pid := l.procs[0].pid
	m, err = mounts.Of(strconv.Itoa(pid))
	return proc.Path(pid, "root"), m, err
}

// open opens a file that the tree has open or mapped, and verifies that it is still the same inode.
func (l *inspection) open(root, path string) (*os.File, error) {
	at := l.links[path]
	for _, name := range []string{at.name, filepath.Join(root, path)} {
		held, err := os.OpenFile(name, unix.O_PATH, 0)
		if err != nil {
			continue
		}
		defer held.Close()
		var st unix.Stat_t
		if unix.Fstat(int(held.Fd()), &st) == nil && (inode{st.Dev, st.Ino}) == at.id {
			f, err := l.opener.Reopen(int(held.Fd()), path)
			return f.File, err
		}
	}
	return nil, errs.New(errs.NotFound, "%s cannot be opened any more", path)
}

// digestFiles hashes the local files that match the source's in everything but possibly content.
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
		opened, err := p.opener.Reopen(int(held.Fd()), f.Path)
		return opened.File, err
	})
	for _, f := range files {
		p.files[f.Path] = *f
	}
}
