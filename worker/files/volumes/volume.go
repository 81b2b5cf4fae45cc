package volumes

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// Volume is one of a workload's volumes on this host, as its record has it.
type Volume struct {
	workload.Volume
	// Brought is true if the files arrived with a migration, and so leave with the tree.
	Brought bool `json:"brought,omitempty"`
	// SetAside is where the directory's previous content is kept meanwhile, or "" if it did not exist.
	SetAside string `json:"set_aside,omitempty"`
	// Within is true if the directory cannot be renamed, such as a mount point. SetAside is then inside it, and Was
	// holds its previous owner and mode.
	Within bool      `json:"within,omitempty"`
	Was    Ownership `json:"was,omitzero"`
	// File is true for a single file; see file.go. Within and Dir then refer to the directory that it is in.
	File bool `json:"file,omitempty"`
	// Inner is true if the directory is inside another volume of the workload, and moves with the outer volume.
	Inner bool `json:"inner,omitempty"`
	// Dir identifies the directory that was created for the workload.
	Dir Identity `json:"dir,omitzero"`
	// Data identifies the directory that had the files when the tree came or started; see data.go.
	Data Identity `json:"data,omitzero"`
	// On is the mount point of the file system that had the directory when the tree came, "" for one in memory.
	On string `json:"on,omitempty"`
	// Earlier says that SetAside holds an earlier state of the workload's own files, which a restore has replaced.
	Earlier bool `json:"earlier,omitempty"`
	// Stays says, of a volume that is leaving, that the host's copy keeps its path; see outdated.go.
	Stays bool `json:"stays,omitempty"`

	// Staged and Aside are from the first release; see worker/service/startup_migrate.go. Staged stays set if that could not
	// move the files to Host, and is then where they are.
	Staged string `json:"staged,omitempty"`
	Aside  string `json:"aside,omitempty"`
}

// At returns the directory in which the volume's files are now.
func (v *Volume) At() string { return cmp.Or(v.Staged, v.Host) }

// asideName is the suffix of a directory that holds content which was set aside.
const asideName = ".drover-set-aside"

// Incoming plans a volume whose files come with a migration. It changes nothing. all are the workload's volumes.
func Incoming(v workload.Volume, all []workload.Volume) (Volume, error) {
	out := Volume{Volume: v, Brought: true, Inner: IsInner(v, all)}
	if err := cmp.Or(MayReplace(v.Host), fstab.Check(v.Host), osfile.Reachable(filepath.Dir(v.Host))); err != nil {
		return out, errs.Wrap(err, "volume %s", v.Host)
	}
	if !There(v.Host) {
		return out, nil
	}
	if err := nothingBelow(v.Host); err != nil || out.Inner {
		return out, err
	}
	mount, err := mountinfo.Mounted(v.Host)
	if err != nil {
		return out, errs.New(errs.Failed, "look whether volume %s is a mount point: %w", v.Host, err)
	}
	if mount {
		return out, out.StayWithin()
	}
	out.SetAside = beside(v.Host, asideName)
	return out, nil
}

// StayWithin plans to set the content aside inside the directory. Use it if the directory cannot be renamed, which
// Receive reports as EXDEV or EBUSY.
func (v *Volume) StayWithin() (err error) {
	v.Within, v.SetAside = true, free(filepath.Join(v.Host, asideName))
	v.Was, err = ownershipOf(v.Host)
	return err
}

// nothingBelow refuses a directory with other file systems below it: they would be set aside with it.
func nothingBelow(dir string) error {
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	if below := table.Under(mounts.Resolve(dir)); len(below) > 0 {
		return errs.New(errs.Refused, "volume %s: %s is mounted below it", dir, below[0].Mountpoint).WithNext("mount it elsewhere, or unmount it")
	}
	return nil
}

// IsInner reports whether a volume's directory lies in that of another one of the workload, or is the same and stands
// later in the list.
func IsInner(v workload.Volume, all []workload.Volume) bool {
	dir, before := mounts.Resolve(v.Host), true
	for _, other := range all {
		if other == v {
			before = false
			continue
		}
		at := mounts.Resolve(other.Host)
		if !other.Shared && mounts.Below(at, dir) && (at != dir || before) {
			return true
		}
	}
	return false
}

// OuterFirst returns the volumes so that one that lies in another comes after it.
func OuterFirst(all []Volume) []*Volume {
	order := make([]*Volume, len(all))
	for i := range all {
		order[i] = &all[i]
	}
	slices.SortStableFunc(order, func(a, b *Volume) int { return strings.Compare(mounts.Resolve(a.Host), mounts.Resolve(b.Host)) })
	return order
}

// free returns path, or the first of path.2, path.3 … that is not there.
func free(path string) string {
	for name, n := path, 2; ; n++ {
		if !There(name) {
			return name
		}
		name = path + "." + strconv.Itoa(n)
	}
}

// Receive sets any existing content aside and creates the empty directory for the volume's files.
func (v *Volume) Receive() error {
	switch {
	case v.File:
		return v.receiveFile()
	case v.Inner:
		return MakeAll(v.Host, 0o700, nil)
	case v.Within:
		return v.clear()
	}
	if v.SetAside != "" {
		if err := Rename(v.Host, v.SetAside); err != nil {
			return errs.New(errs.Failed, "set aside what is in volume %s: %w", v.Host, err)
		}
	}
	if err := mkdir(v.Host); err != nil { // its owner and mode arrive with the files
		return errs.New(errs.Failed, "make volume %s: %w", v.Host, err)
	}
	d, err := openDir(v.Host)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := asMade(d); err != nil {
		return errs.New(errs.Conflict, "make volume %s: %w", v.Host, err)
	}
	v.Dir, err = identityOf(int(d.Fd()), "")
	return err
}

// asMade checks that d is still as mkdir left it: empty, ours and private.
func asMade(d *os.File) error {
	var st unix.Stat_t
	if err := unix.Fstat(int(d.Fd()), &st); err != nil {
		return err
	}
	if _, err := d.Readdirnames(1); errors.Is(err, io.EOF) && int(st.Uid) == os.Geteuid() && st.Mode&0o777 == 0o700 {
		return nil
	}
	return errs.New(errs.Conflict, "somebody has put another directory in its place")
}

// OpenDir opens the volume's directory. It fails if the directory created for the workload has been replaced.
func (v *Volume) OpenDir() (*os.File, error) {
	d, err := openDir(v.directory())
	if err != nil {
		return nil, err
	}
	if err := v.Is(int(d.Fd())); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// OpenAside opens what was set aside for the volume; nil if nothing was.
func (v *Volume) OpenAside() (*os.File, error) {
	if v.SetAside == "" || v.Inner || v.File || !There(v.SetAside) {
		return nil, nil //nolint:nilnil // there is none
	}
	return openDir(v.SetAside)
}

// Open is like OpenDir, but returns an os.Root.
func (v *Volume) Open() (*os.Root, error) {
	d, err := v.OpenDir()
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return rootOf(d)
}

// Is checks that dir is the directory created for the workload, if one was. It fails with errs.Conflict.
func (v *Volume) Is(dir int) error {
	if v.Dir.IsZero() || v.Staged != "" {
		return nil
	}
	id, err := identityOf(dir, "")
	if err == nil && !id.same(v.Dir) {
		err = errs.New(errs.Conflict, "volume %s: somebody has put another directory in its place", v.Host).
			WithNext("see who may write the directory above it")
	}
	return err
}

// Replaced reports whether the directory that was created for the workload is known to be gone.
func (v *Volume) Replaced() bool {
	now, err := Identify(v.directory())
	return v.Staged == "" && (errors.Is(err, fs.ErrNotExist) || err == nil && !now.same(v.Dir))
}

// PutBack removes the files that arrived and restores what was set aside. Idempotent.
func (v *Volume) PutBack() error {
	switch {
	case v.File:
		return v.putFileBack()
	case v.Inner:
		return nil
	case v.Within:
		return v.restore()
	}
	if err := v.removeBrought(); err != nil {
		return err
	}
	if v.SetAside == "" {
		return nil
	}
	if !There(v.SetAside) {
		return nil // it was never set aside, or is back
	}
	if err := Rename(v.SetAside, v.Host); err != nil {
		return errs.New(errs.Failed, "put back what was in volume %s: %w", v.Host, err).WithNext("it is in %s", v.SetAside)
	}
	return syncDir(filepath.Dir(v.Host))
}

// removeBrought removes the volume's directory if it is the one that was made for the workload.
func (v *Volume) removeBrought() error {
	now, err := Identify(v.Host)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case v.Dir.IsZero(): // a crash interrupted Receive: the directory is either empty or the host's own
		if v.SetAside == "" || There(v.SetAside) {
			_ = Remove(v.Host)
		}
		return nil
	case !now.same(v.Dir):
		return nil
	}
	return RemoveAll(v.Host)
}

// Sync flushes the volume to disk.
func (v *Volume) Sync() error {
	open := openDir
	if v.Shared { // nothing is written to it here
		open = os.Open
	}
	d, err := open(v.directory())
	if err != nil {
		return errs.New(errs.Failed, "sync volume %s: %w", v.Host, err)
	}
	defer d.Close()
	if err := unix.Syncfs(int(d.Fd())); err != nil {
		return errs.New(errs.Failed, "sync the file system of volume %s: %w", v.Host, err)
	}
	if v.Within || v.File || v.Shared {
		return nil
	}
	return syncDir(filepath.Dir(v.Host)) // the parent directory may be on another file system
}

func syncDir(path string) error { return durable.SyncOpened(osfile.Reach(path)) }
