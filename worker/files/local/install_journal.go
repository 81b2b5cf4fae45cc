package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/files/mirror"
)

// installJournal is a directory that has the changes which can still be undone, and the files that they have replaced. One
// goroutine at a time may use it.
type installJournal struct {
	Dir          string
	Root         string // prefix of the host's paths
	IsMountPoint MountPoints
}

// The entries of a installJournal. Its directories have each file at its whole path.
const (
	changesFile = "/changes" // a line of JSON for each
	ownDir      = "/own"     // replaced files that exist nowhere else
	knownDir    = "/known"   // the other replaced files
)

// Apply makes changes. Before the first, all that is needed to undo them is on the disk.
func (j installJournal) Apply(ctx context.Context, m *Merge, changes []installChange) error {
	if len(changes) == 0 {
		return nil
	}
	if err := os.MkdirAll(j.Dir, 0o700); err != nil {
		return err
	}
	lines, hasSaved := []byte("\n"), false // a crash may have cut the last line short
	for _, c := range changes {
		if c.Do == put || c.Do == adjust {
			c.Modified = c.to.Mtime
		}
		if c.Had {
			saved, err := j.save(ctx, &c)
			if err != nil {
				return errs.Wrap(failed(c, err), "save this host's file")
			}
			hasSaved = hasSaved || saved
		}
		line, err := json.Marshal(c)
		if err != nil {
			return err
		}
		lines = append(append(lines, line...), '\n')
	}
	if hasSaved {
		if err := syncDisk(j.Dir); err != nil {
			return err
		}
	}
	if err := j.append(lines); err != nil {
		return err
	}
	return m.Apply(ctx, changes)
}

// save keeps what a change replaces, unless an earlier change has kept that path. It reports whether it has saved a file.
func (j installJournal) save(ctx context.Context, c *installChange) (saved bool, err error) {
	file := string(c.Path)
	st := statOf(j.Root + file)
	switch {
	case st == nil:
		c.Had = false
		return false, nil
	case isDir(st), c.Do == adjust:
		c.Was, err = mirror.AttributesAt(unix.AT_FDCWD, j.Root+file, st)
		return false, err
	case j.savedAt(file) != "":
		return false, nil
	}
	into := j.Dir + knownDir
	if c.IsOwn {
		into = j.Dir + ownDir
	}
	return true, j.keep(ctx, into, file)
}

// keep gives a directory the host's file at its whole path.
func (j installJournal) keep(ctx context.Context, dir, file string) error {
	if err := os.MkdirAll(dir+path.Dir(file), 0o700); err != nil {
		return err
	}
	if place(dir).linkFrom(place(j.Root), file, file) == nil {
		return nil
	}
	return place(dir).copyFrom(ctx, place(j.Root), file, file, nil, nil)
}

// savedAt returns the directory that has what the host had at a path, or "".
func (j installJournal) savedAt(file string) place {
	for _, dir := range []string{ownDir, knownDir} {
		if st := statOf(j.Dir + dir + file); st != nil && !isDir(st) {
			return place(j.Dir + dir)
		}
	}
	return ""
}

func (j installJournal) append(lines []byte) error {
	f, err := os.OpenFile(j.Dir+changesFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.Write(lines)
	return cmp.Or(err, f.Sync(), durable.Sync(j.Dir), durable.Sync(path.Dir(j.Dir)))
}

// Changes returns the changes that can be undone, in order.
func (j installJournal) Changes() (all []installChange, _ error) {
	text, err := os.ReadFile(j.Dir + changesFile)
	for line := range bytes.Lines(text) {
		var c installChange
		if json.Unmarshal(line, &c) == nil { // else a crash has cut it short, before it was made
			all = append(all, c)
		}
	}
	return all, errs.Except(err, fs.ErrNotExist)
}

// Sync flushes the disks on which changes were made.
func (j installJournal) Sync() error {
	all, err := j.Changes()
	dirs, devices := map[string]bool{}, map[uint64]bool{}
	for _, c := range all {
		dir := j.Root + path.Dir(string(c.Path))
		if dirs[dir] {
			continue
		}
		dirs[dir] = true
		if st := statOf(dir); isDir(st) && !devices[st.Dev] {
			devices[st.Dev] = true
			err = errors.Join(err, syncDisk(dir))
		}
	}
	return err
}

func syncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// Keep makes the changes final. If they have replaced files that exist nowhere else, those go to the new directory aside,
// which is on the journal's disk.
func (j installJournal) Keep(aside string) error {
	if err := j.Sync(); err != nil {
		return err
	}
	if err := durable.Remove(j.Dir + changesFile); errs.Except(err, fs.ErrNotExist) != nil {
		return err
	}
	if statOf(j.Dir+ownDir) != nil {
		if err := cmp.Or(os.MkdirAll(path.Dir(aside), 0o700), os.Rename(j.Dir+ownDir, aside), durable.Sync(path.Dir(aside))); err != nil {
			return err
		}
	}
	return os.RemoveAll(j.Dir)
}

// Undo takes the changes back. Files that were written since they came go to the directory aside. It can be repeated.
func (j installJournal) Undo(ctx context.Context, aside string) error {
	all, err := j.Changes()
	if err != nil {
		return err
	}
	if len(all) == 0 { // a crash may have interrupted Keep
		return j.Keep(aside)
	}
	first, last := map[string]int{}, map[string]int64{}
	for i, c := range slices.Backward(all) {
		first[string(c.Path)] = i
		if _, has := last[string(c.Path)]; !has && c.Modified != 0 {
			last[string(c.Path)] = c.Modified
		}
	}
	for i, c := range slices.Backward(all) {
		if first[string(c.Path)] != i {
			continue
		}
		if failure := j.undo(ctx, c, last[string(c.Path)], aside); failure != nil {
			err = errors.Join(err, errs.Wrap(failure, "put %s back", c.Path))
		}
	}
	if err := cmp.Or(err, j.Sync()); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(j.Dir+ownDir), os.RemoveAll(j.Dir)) // so that no crash leaves those without their changes
}

// undo gives a path what it had before its first change. modified is the mtime of the last file that was put there.
func (j installJournal) undo(ctx context.Context, c installChange, modified int64, aside string) error {
	host, file := place(j.Root), string(c.Path)
	saved, now := j.savedAt(file), statOf(j.Root+file)
	if c.Was != nil && c.Was.Mode&unix.S_IFMT != unix.S_IFDIR { // a file that was adjusted
		if saved != "" { // a later pass has replaced it
			if err := j.undo(ctx, installChange{Path: c.Path, Had: true}, modified, aside); err != nil {
				return err
			}
		}
		return errs.Except(host.at(file, c.Was.DressAt), fs.ErrNotExist)
	}
	if now != nil && !isDir(now) && now.Mtim.Nano() != modified {
		if before := statOf(string(saved) + file); saved == "" || before.Mtim != now.Mtim {
			if err := j.keep(ctx, aside, file); err != nil {
				return err
			}
		}
	}
	switch {
	case j.IsMountPoint.has(file) && (c.Was == nil || !isDir(now)): // a service has come to use it since
		return nil
	case c.Was != nil:
		if now != nil && !isDir(now) {
			if err := host.remove(file); err != nil {
				return err
			}
		}
		return cmp.Or(host.makeDir(file), host.at(file, c.Was.DressAt))
	case !c.Had || saved == "":
		return host.remove(file)
	case isDir(now):
		if err := host.remove(file); err != nil {
			return err
		}
	}
	if host.linkFrom(saved, file, file) == nil {
		return nil
	}
	return host.copyFrom(ctx, saved, file, file, nil, nil)
}
