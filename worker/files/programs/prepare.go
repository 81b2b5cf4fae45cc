package programs

import (
	"context"
	"errors"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/worker/host/mounts"
)

// Prepared is a store that is ready for a dump. nil is valid, and means that the tree needs none.
type Prepared struct {
	plan      Plan
	spare     map[string]bool // copies that the tree uses on this host, and does not need on the target
	originals []original
	opener    *filelock.Opener
}

// original is a file that was copied. It stays open, so that no other file gets its inode number before the dump.
type original struct {
	*os.File
	was unix.Stat_t
}

// Prepare makes the store in a tree's output directory ready for a move to a host that lacks the files at the paths in
// lacking. Programs that the tree uses although they were deleted or replaced are copied too. The caller closes the
// result after the dump.
func Prepare(ctx context.Context, t Tree, output string, lacking []string) (*Prepared, error) {
	use := t.Use()
	if !HasStore(output) && len(lacking) == 0 && (len(use.Nameless) == 0 || !t.OneNamespace()) {
		return nil, nil //nolint:nilnil // nothing comes along
	}
	table, err := mounts.Of(strconv.Itoa(t.Pid))
	if err != nil {
		return nil, err
	}
	return prepare(ctx, t, output, use, table, lacking)
}

// Refresh prepares the store for a dump: it keeps the copies that the tree uses and removes the others. It returns the
// dump's external mounts.
func Refresh(ctx context.Context, t Tree, output string) (external []string, err error) {
	s, err := openStore(output)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s.dir.Close()
	table, err := mounts.Of(strconv.Itoa(t.Pid))
	if err != nil {
		return nil, err
	}
	use, bound := t.Use(), Bound(table)
	maps.DeleteFunc(use.Nameless, func(_ string, n *Nameless) bool { return n.Path != Detached })
	if len(bound)+len(use.Nameless)+len(use.InStore) == 0 {
		return nil, os.RemoveAll(filepath.Join(output, Dir))
	}
	p, err := prepare(ctx, t, output, use, table, slices.Collect(maps.Keys(bound)))
	if err != nil {
		return nil, err
	}
	defer p.Close()
	return p.External(), nil
}

func prepare(ctx context.Context, t Tree, output string, use Use, table mounts.Table, paths []string) (*Prepared, error) {
	if !t.OneNamespace() {
		return nil, errs.New(errs.Refused, "it has programs of another host, and several mount namespaces").
			WithNext("start it anew, with this host's programs")
	}
	s, err := makeStore(output)
	if err != nil {
		return nil, err
	}
	defer s.dir.Close()
	p := &Prepared{plan: Plan{Named: map[string]Cover{}, Nameless: map[string]string{}}, spare: map[string]bool{}}
	p.opener = filelock.Sparing(func() []int { return t.Pids })
	if err = p.addNamed(ctx, s, t, table, paths); err == nil {
		err = p.addNameless(ctx, s, use)
	}
	if err == nil {
		keep := p.plan.names()
		for _, name := range use.InStore {
			keep[name] = true
		}
		for _, name := range Bound(table) {
			p.spare[path.Join(Dir, name)], keep[name] = !keep[name], true
		}
		err = errors.Join(s.sweep(keep), p.plan.write(s))
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// addNamed plans copies of what the tree sees at the paths.
func (p *Prepared) addNamed(ctx context.Context, s store, t Tree, table mounts.Table, paths []string) error {
	root, err := unix.Open(proc.Path(t.Pid, "root"), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	bound := Bound(table)
	for _, file := range paths {
		c := Cover{Name: bound[file]}
		if m, ok := table.At(path.Dir(file)); ok {
			c.Under = m.Mountpoint
		}
		if c.Name == "" {
			fd, err := openExactly(root, file)
			if errors.Is(err, unix.ENOENT) { // it has lost its name meanwhile
				continue
			}
			if err != nil {
				return &os.PathError{Op: "open", Path: file, Err: err}
			}
			if c.Name, err = p.add(ctx, s, os.NewFile(uintptr(fd), file)); err != nil {
				return err
			}
		}
		p.plan.Named[file] = c
	}
	return nil
}

// addNameless plans copies of the programs that have lost their names.
func (p *Prepared) addNameless(ctx context.Context, s store, use Use) (err error) {
	for id, n := range use.Nameless {
		if f := n.hold(); f != nil {
			if p.plan.Nameless[id], err = p.add(ctx, s, f); err != nil {
				return err
			}
		}
	}
	return nil
}

// add copies a file into the store, unless the file is itself a copy in the store, and returns the copy's name. It
// takes ownership of f.
func (p *Prepared) add(ctx context.Context, s store, f *os.File) (string, error) {
	o := original{File: f}
	err := unix.Fstat(int(f.Fd()), &o.was)
	p.originals = append(p.originals, o)
	if err != nil || o.was.Mode&unix.S_IFMT != unix.S_IFREG || o.was.Size > MostBytes {
		return "", changed(f.Name())
	}
	if name := s.find(&o.was); name != "" {
		return name, nil
	}
	name, err := s.add(ctx, p.opener, f, &o.was)
	if err != nil {
		return "", errs.Wrap(err, "copy %s into %s", f.Name(), s.dir.Name())
	}
	return name, nil
}

func changed(file string) error {
	return errs.New(errs.Conflict, "%s has changed during the move", file).WithNext("migrate again")
}

// Check fails if a file has changed since it was copied.
func (p *Prepared) Check() error {
	if p == nil {
		return nil
	}
	for _, o := range p.originals {
		var now unix.Stat_t
		if unix.Fstat(int(o.Fd()), &now) != nil || now.Ctim != o.was.Ctim || now.Size != o.was.Size {
			return changed(o.Name())
		}
	}
	return nil
}

// External returns the dump's external mounts (engine.Options.External).
func (p *Prepared) External() []string {
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(p.plan.Nameless))
}

// Spare reports whether a path in the output directory is a copy that the target does not need.
func (p *Prepared) Spare(file string) bool { return p != nil && p.spare[file] }

// Close closes the original files.
func (p *Prepared) Close() {
	if p == nil {
		return
	}
	osfile.CloseAll(p.originals)
}
