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
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
)

// readFor bounds how long one check hashes files. The next check continues where it stopped.
const readFor = 15 * time.Second

// needsDigest reports whether a file must be compared by content. Programs and libraries have a build-id instead, and
// no copy can stand in for a file that the tree overwrites.
func needsDigest(f workerapi.File) bool {
	return f.Mode&unix.S_IFMT == unix.S_IFREG && f.Size > 0 && f.BuildID == "" && (!f.Append || f.Grows)
}

// digestFiles sets Digest and Unread for files, opening each with open.
func digestFiles(ctx context.Context, c *DigestCache, files []*workerapi.File, open func(workerapi.File) (*os.File, error)) {
	wanted := make([]digestedFile, len(files))
	for i, f := range files {
		wanted[i] = digestedFile{Size: f.Size, Open: func() (*os.File, error) { return open(*f) }}
	}
	for i, sum := range c.sums(ctx, wanted, readFor) {
		files[i].Digest, files[i].Unread = sum.Digest, sum.Left
	}
}

// link is the /proc path of one of the tree's files, and its expected inode.
type link struct {
	name string
	id   check.Inode
	more bool // other descriptors or mappings refer to the file too
}

// Digest adds digests and origins to the tree's files, for comparison on the target.
func (src *filesSource) Digest(ctx context.Context, c *DigestCache) error {
	root, m, err := src.view()
	if err != nil {
		return err
	}
	var files []*workerapi.File
	for i := range src.tree.Inv.Files {
		f := &src.tree.Inv.Files[i]
		v, _ := check.VolumeOf(src.tree.Spec, f.Path)
		if o, ok := check.OriginOf(root, m, f.Path); ok && (v.Shared || check.IsDistributed(&o)) {
			f.Origin = &o
		}
		if needsDigest(*f) {
			files = append(files, f)
		}
	}
	digestFiles(ctx, c, files, func(f workerapi.File) (*os.File, error) { return src.open(root, f.Path) })
	return ctx.Err()
}

// view returns a path to the tree's root directory, and the mounts visible from there.
func (src *filesSource) view() (root string, m mounts.Table, err error) {
	if !src.tree.Inv.OwnMountNS {
		m, err = mounts.Own()
		return "/", m, err
	}
	pid := src.tree.Procs[0].Pid
	m, err = mounts.Of(strconv.Itoa(pid))
	return proc.Path(pid, "root"), m, err
}

// open opens a file that the tree has open or mapped, and verifies that it is still the same inode.
func (src *filesSource) open(root, path string) (*os.File, error) {
	at := src.links[path]
	for _, name := range []string{at.name, filepath.Join(root, path)} {
		held, err := os.OpenFile(name, unix.O_PATH, 0)
		if err != nil {
			continue
		}
		defer held.Close()
		var st unix.Stat_t
		if unix.Fstat(int(held.Fd()), &st) == nil && (check.Inode{Dev: st.Dev, Ino: st.Ino}) == at.id {
			f, err := src.opener.Reopen(int(held.Fd()), path)
			return f.File, err
		}
	}
	return nil, errs.New(errs.NotFound, "%s cannot be opened any more", path)
}

// digestFiles hashes the local files that match the source's in everything but possibly content.
func (dst *filesTarget) digestFiles(ctx context.Context, inv workerapi.Inventory, r *roots, c *DigestCache) {
	var files []*workerapi.File
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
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
		opened, err := dst.opener.Reopen(int(held.Fd()), f.Path)
		return opened.File, err
	})
	for _, f := range files {
		dst.Files[f.Path] = *f
	}
}
