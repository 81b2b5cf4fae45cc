package programs

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/files/mirror"
	"drover/worker/host/mounts"
)

// Kept describes the copy of a program in a checkpoint or restore point.
type Kept struct {
	Name string `json:"name"` // of the copy; see copyNameOf
	Path string `json:"path"`
	// Nameless is the file's name in the images if its path no longer led to it.
	Nameless string `json:"nameless,omitempty"`
	Under    string `json:"under,omitempty"` // see Cover
	Size     int64  `json:"size"`
	Attributes
}

// Carrier puts the programs of one tree into its checkpoint, or into one restore point after the other. It sends each
// once, and reads nothing while the tree is paused.
type Carrier struct {
	// OwnRoot says that the tree's root is copied anyway.
	OwnRoot bool
	// FromInside says that the tree is restored into a sandbox that systemd has made; see engine.Options.FromInside.
	FromInside bool

	tree     Tree
	begun    time.Time           // when the current dump began
	root     *os.File            // the tree's root directory
	nameless map[string]*os.File // by image.ExternalFile
	known    map[version]Kept    // the copies that the receiver already has
}

// version identifies the content of a file without reading it.
type version struct {
	path          string
	device, inode uint64
	changed       unix.Timespec
}

func versionOf(file string, st *unix.Stat_t) version { return version{file, st.Dev, st.Ino, st.Ctim} }

// Begin precedes each dump. It returns the dump's external files: the programs that were deleted or replaced, which
// CRIU would copy during the pause.
func (c *Carrier) Begin(t Tree) (external []string) {
	c.Close()
	c.tree, c.begun, c.nameless = t, time.Now(), map[string]*os.File{}
	c.root, _ = os.OpenFile(proc.Path(t.Pid, "root"), unix.O_PATH|unix.O_DIRECTORY, 0) // if the tree is gone, the dump reports it
	nameless := t.Use().Nameless
	if len(nameless) == 0 || !t.OneNamespace() || !t.Spec.Traits().Sandboxed && !c.FromInside && proc.Namespace(t.Pid, "mnt") != proc.Namespace(proc.ThisThread, "mnt") {
		return nil
	}
	for id, n := range nameless {
		if n.Path == Detached { // the tree's own store has it
			continue
		}
		if f := n.hold(); f != nil {
			c.nameless[id] = f
		}
	}
	return slices.Sorted(maps.Keys(c.nameless))
}

// Close closes the files that it holds for a dump. It may be called again.
func (c *Carrier) Close() {
	for _, f := range c.nameless {
		f.Close()
	}
	c.root.Close()
	c.root, c.nameless = nil, nil
}

// ErrNamespaces says that a tree's programs cannot be carried.
var ErrNamespaces = errors.New("it has mount namespaces that drover has not made")

// Send follows a dump. It writes the programs that the images name to out, unless it has sent them before, and removes
// those that cannot be needed again. It fails with ErrNamespaces, and sends nothing, if a restore could not use them.
func (c *Carrier) Send(ctx context.Context, images string, out *mirror.Steps) ([]Kept, error) {
	defer c.Close()
	listed, namespaces, err := image.ReadFiles(images)
	if err != nil {
		return nil, err
	}
	if namespaces > 1 || namespaces == 1 && !c.tree.Spec.Traits().Sandboxed {
		return nil, ErrNamespaces
	}
	var all []used
	defer func() { osfile.CloseAll(all) }()
	for _, f := range listed { // open all at once: copying takes long enough for an upgrade
		if !c.carries(f) {
			continue
		}
		u, err := c.open(f)
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	opener := filelock.Sparing(func() []int { return c.tree.Pids })
	now, kept := map[version]Kept{}, make([]Kept, 0, len(all))
	for _, u := range all {
		v := versionOf(u.Name(), &u.was)
		k, known := c.known[v]
		if !known {
			if k, err = c.send(ctx, opener, u, now, out); err != nil {
				return nil, errs.Wrap(err, "copy %s", u.Name())
			}
		}
		now[v] = k
		if k.Under = u.listed.Mount; u.listed.External {
			k.Nameless, k.Under = u.listed.Name, ""
		}
		kept = append(kept, k)
	}
	return kept, c.forget(now, out)
}

// used is a program that the images name.
type used struct {
	original
	listed image.ReadFile
}

// carries reports whether a file is a program that a restore would otherwise take from its host.
func (c *Carrier) carries(f image.ReadFile) bool {
	if f.External {
		return c.nameless[f.Name] != nil
	}
	inVolume := slices.ContainsFunc(c.tree.Spec.Volumes, func(v workload.Volume) bool { return mounts.Below(v.Inside, f.Name) })
	ofHost := f.Mount == "" || f.Mount == "/" && !c.OwnRoot || strings.HasPrefix(f.Key, engine.SamePath) && f.Mount != f.Name
	return ofHost && !inVolume && Is(f.Name, f.Mode, f.Size)
}

// tick is how far a file's times may lag behind the clock.
const tick = 20 * time.Millisecond

// open opens the file that the tree had at the dump.
func (c *Carrier) open(f image.ReadFile) (u used, err error) {
	u.listed = f
	if f.External {
		u.File = c.nameless[f.Name]
	} else if fd, err := openExactly(int(c.root.Fd()), f.Name); err == nil {
		u.File = os.NewFile(uintptr(fd), f.Name)
	} else {
		return u, replaced(f.Name)
	}
	err = unix.Fstat(int(u.Fd()), &u.was)
	_, known := c.known[versionOf(u.Name(), &u.was)]
	changed := time.Unix(u.was.Ctim.Unix())
	if err != nil || u.was.Size != f.Size || !known && !f.External && changed.After(c.begun.Add(-tick)) && !changed.After(time.Now()) {
		u.Close()
		return u, replaced(u.Name())
	}
	return u, nil
}

func replaced(file string) error {
	return errs.New(errs.Conflict, "%s was replaced just when the service was saved", file).WithNext("try again")
}

// send describes a file, and writes it to out unless the receiver already has an identical copy. now holds the copies
// of the current dump so far.
func (c *Carrier) send(ctx context.Context, o *filelock.Opener, u used, now map[version]Kept, out *mirror.Steps) (Kept, error) {
	from, err := o.Reopen(int(u.Fd()), u.Name())
	if err != nil {
		return Kept{}, err
	}
	defer from.Close()
	defer context.AfterFunc(ctx, func() { from.Close() })()
	k := Kept{Path: u.Name(), Size: u.was.Size, Attributes: attributesOf(osfile.Path(u.File), &u.was)}
	if k.Name, err = copyNameOf(k.Path, k.Attributes, io.NewSectionReader(from, 0, k.Size)); err != nil {
		return k, errors.Join(ctx.Err(), err)
	}
	if !hasCopy(c.known, k.Name) && !hasCopy(now, k.Name) {
		if err := out.Copy(k.Name, k.Size, io.NewSectionReader(from, 0, k.Size)); err != nil {
			return k, errors.Join(ctx.Err(), err)
		}
	}
	var st unix.Stat_t
	if unix.Fstat(int(u.Fd()), &st) != nil || st.Mtim != u.was.Mtim || st.Size != k.Size {
		return k, replaced(k.Path)
	}
	return k, nil
}

func hasCopy(all map[version]Kept, name string) bool {
	for _, k := range all {
		if k.Name == name {
			return true
		}
	}
	return false
}

// maxIdle is how many copies stay although the tree does not use them just now. A tree that keeps starting commands
// would otherwise send them again and again.
const maxIdle = 256

// forget removes the receiver's copies that are no longer needed, and updates c.known. It keeps the copies in now,
// which the current dump uses, and up to maxIdle unused copies of files that are unchanged at their paths.
func (c *Carrier) forget(now map[version]Kept, out *mirror.Steps) error {
	idle, gone := 0, map[string]bool{}
	for v, k := range c.known {
		if _, needed := now[v]; needed {
			continue
		}
		var st unix.Stat_t
		if idle < maxIdle && unix.Lstat(osfile.Path(c.root)+v.path, &st) == nil && versionOf(v.path, &st) == v {
			now[v], idle = k, idle+1
		} else {
			gone[k.Name] = true
		}
	}
	c.known = now
	for name := range gone {
		if hasCopy(now, name) {
			continue
		}
		if err := out.Drop(name); err != nil {
			return err
		}
	}
	return nil
}
