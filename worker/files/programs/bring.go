package programs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// Lacking returns the programs of a checkpoint that are missing or different below root.
func Lacking(ctx context.Context, root string, all []Kept) (lacking []Kept, err error) {
	dir, err := os.OpenFile(root, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	for _, k := range all {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if k.Nameless != "" || !k.isIn(dir) {
			lacking = append(lacking, k)
		}
	}
	return lacking, nil
}

func (k Kept) isIn(root *os.File) bool {
	fd, err := openExactly(int(root.Fd()), k.Path)
	if err != nil {
		return false
	}
	held := os.NewFile(uintptr(fd), k.Path)
	defer held.Close()
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil || st.Mode != k.Mode || st.Size != k.Size || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return false
	}
	f, err := os.OpenFile(osfile.Path(held), os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	name, err := copyNameOf(k.Path, k.Attributes, f)
	return err == nil && name == k.Name
}

// Opener opens the content of a checkpoint's copy.
type Opener func(name string) (io.ReadCloser, error)

// ErrAltered says that a checkpoint's copy of a program is not what was stored.
var ErrAltered = errors.New("its content has changed")

// Check reads a copy, and fails if it is not what k describes.
func (k Kept) Check(open Opener) error { return k.copyTo(io.Discard, open) }

func (k Kept) copyTo(to io.Writer, open Opener) error {
	if !copyName.MatchString(k.Name) {
		return errs.New(errs.Invalid, "%q is not the name of a copy", k.Name)
	}
	from, err := open(k.Name)
	if err != nil {
		return err
	}
	defer from.Close()
	name, err := copyNameOf(k.Path, k.Attributes, io.TeeReader(io.LimitReader(from, k.Size+1), to))
	if err == nil && name != k.Name {
		return ErrAltered
	}
	return err
}

// take copies programs of a checkpoint into the store.
func (s store) take(ctx context.Context, all []Kept, open Opener) error {
	for _, k := range all {
		err := s.write(k.Attributes, func(to io.Writer) (string, error) { return k.Name, errors.Join(ctx.Err(), k.copyTo(to, open)) })
		if err != nil {
			return errs.Wrap(err, "bring %s back", k.Path)
		}
	}
	return nil
}

// Bring adds programs of a checkpoint to the store in a tree's output directory, and to its plan.
func Bring(ctx context.Context, output string, all []Kept, open Opener) error {
	if len(all) == 0 {
		return nil
	}
	p := &Plan{}
	if had, err := ReadPlan(output); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	} else if had != nil {
		p = had
	}
	s, err := makeStore(output)
	if err != nil {
		return err
	}
	defer s.dir.Close()
	if err := s.take(ctx, all, open); err != nil {
		return err
	}
	for _, k := range all {
		p.add(k)
	}
	return p.write(s)
}

func (p *Plan) add(k Kept) {
	if p.Named == nil {
		p.Named = map[string]Cover{}
	}
	if p.Nameless == nil {
		p.Nameless = map[string]string{}
	}
	if k.Nameless != "" {
		p.Nameless[k.Nameless] = k.Name
	} else {
		p.Named[k.Path] = Cover{Name: k.Name, Under: k.Under}
	}
}

// Provide copies programs of a checkpoint into a store in dir, and makes a restore of the images open them there. It is
// for a tree in its host's mount namespace, where no copy can cover a path. Call Unlink after the restore. The tree
// then has deleted files, as it would after an upgrade beneath it, and the kernel frees them when it ends.
func Provide(ctx context.Context, dir, images string, all []Kept, open Opener) error {
	if len(all) == 0 {
		return nil
	}
	s, err := makeStore(dir)
	if err != nil {
		return err
	}
	defer s.dir.Close()
	if err := MayRunIn(dir, all[0].Path); err != nil {
		return err
	}
	if err := s.take(ctx, all, open); err != nil {
		return err
	}
	p := &Plan{}
	for _, k := range all {
		p.add(k)
	}
	return p.Redirect(images, dir)
}

// MayRunIn fails if the copy of a program could not be executed in dir.
func MayRunIn(dir, program string) error {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) == nil && disk.Flags&unix.ST_NOEXEC != 0 {
		return errs.New(errs.Refused, "%s differs on this host, and its copy cannot run from %s, which is mounted noexec", program, dir).
			WithNext("mount the worker's state directory with exec")
	}
	return nil
}

// Redirect is Rebind for a tree whose mounts are not drover's: it opens the copies in the store in dir. See Provide.
func (p *Plan) Redirect(images, dir string) error {
	paths := map[string]string{}
	for id, name := range p.Nameless {
		paths[id] = filepath.Join(dir, Dir, name)
	}
	for file, c := range p.Named {
		paths[file] = filepath.Join(dir, Dir, c.Name)
	}
	return image.Redirect(images, paths)
}

// Unlink removes the store in dir.
func Unlink(dir string) error { return os.RemoveAll(filepath.Join(dir, Dir)) }
