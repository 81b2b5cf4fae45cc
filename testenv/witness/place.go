package witness

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/model/safety"
)

// Place is a volume's location on one host, with the files that the host had there before the workload arrived.
type Place struct {
	Host string
	own  listing // nil as long as it is not known
	left listing // the outdated copy that the workload has left there, or nil
}

// listing is what is below a directory: by path an entry's type, mode, owner, time and content.
type listing map[string]string

// drovers are the names that drover uses for what it sets aside, beside a volume and in it.
const drovers = ".drover-*"

const outdatedName = ".drover-moved"

// Furnish records the content of dir as the host's own files. The workload must be elsewhere.
func (p *Place) Furnish(dir string) (err error) {
	p.own, err = list(dir)
	return err
}

// Outdated returns where a host keeps the copy of the volume dir that a workload has left behind.
func Outdated(dir string) string {
	within := filepath.Join(dir, outdatedName)
	if _, err := os.Stat(within); err == nil {
		return within
	}
	return dir + outdatedName
}

// FurnishLeft is Furnish for the host on which the workload began. It fails while files of that copy are still in dir.
func (p *Place) FurnishLeft(dir string) error {
	own, err := list(dir)
	if err != nil {
		return err
	}
	if len(own) > 1 { // a mount point stays
		return fmt.Errorf("%s still has outdated files in %s", p.Host, dir)
	}
	p.left, err = list(Outdated(dir))
	p.own = own
	return err
}

// Furnished reports whether the host's own files have been recorded.
func (p *Place) Furnished() bool { return p.own != nil }

// Look inspects the volume at dir for the safety rules. synced is the newest record that the workload is known to have
// written there. what describes any problems.
func (p *Place) Look(dir string, synced uint64) (d safety.Disk, what string, err error) {
	d = safety.Disk{Host: p.Host}
	var wrong []string
	if missing := Ledger(dir).Holds(synced); missing != nil {
		wrong = append(wrong, missing.Error())
	} else {
		d.Files = true
	}
	if p.own == nil {
		return d, strings.Join(wrong, "\n"), nil
	}
	now, err := list(dir)
	if err != nil {
		return d, "", err
	}
	aside, err := besides(dir)
	if err != nil {
		return d, "", err
	}
	for _, path := range slices.Sorted(maps.Keys(p.own)) {
		want := p.own[path]
		has := func(l listing) bool { return l[path] == want }
		if path != "." && !has(now) && !slices.ContainsFunc(aside, has) { // a mount point's own owner and mode are in drover's record
			d.Lost = true
			wrong = append(wrong, fmt.Sprintf("the host's own file %s is gone: it was %s", path, want))
		}
	}
	left, err := list(Outdated(dir))
	if err != nil {
		return d, "", err
	}
	if changed := left.changes(p.left); p.left != nil && len(changed) > 0 {
		d.Lost = true
		wrong = append(wrong, changed...)
	} else if p.left == nil && len(left) > 0 {
		aside = append(aside, left)
	}
	if changed := now.changes(p.own); len(changed) > 0 || len(aside) > 0 {
		d.Aside = true
		wrong = append(wrong, fmt.Sprintf("%d directories of drover's are there", len(aside)))
		wrong = append(wrong, changed...)
	}
	return d, strings.Join(wrong, "\n"), nil
}

// changes says what is not as it was.
func (l listing) changes(was listing) (all []string) {
	for _, path := range slices.Sorted(maps.Keys(was)) {
		if l[path] != was[path] {
			all = append(all, fmt.Sprintf("%s was %q and is %q", path, was[path], l[path]))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(l)) {
		if was[path] == "" {
			all = append(all, fmt.Sprintf("%s is new: %s", path, l[path]))
		}
	}
	return all
}

// besides lists the directories in which drover keeps what it has set aside for a volume.
func besides(dir string) (all []listing, err error) {
	for _, pattern := range []string{dir + drovers, filepath.Join(dir, drovers)} {
		found, err := filepath.Glob(pattern)
		if err != nil {
			return nil, err
		}
		for _, path := range found {
			if path == Outdated(dir) {
				continue
			}
			l, err := list(path)
			if err != nil {
				return nil, err
			}
			all = append(all, l)
		}
	}
	return all, nil
}

// list lists what is below dir but for what drover and file systems keep there. What is not there has an empty listing.
func list(dir string) (listing, error) {
	all := listing{}
	err := filepath.WalkDir(dir+"/.", func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		if own, _ := filepath.Match(drovers, e.Name()); own && rel != "." || e.Name() == "lost+found" {
			return fs.SkipDir
		}
		all[rel], err = describe(path)
		return err
	})
	return all, err
}

// describe says all that drover promises to keep of a file.
func describe(path string) (string, error) {
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return "", &fs.PathError{Op: "lstat", Path: path, Err: err}
	}
	said := fmt.Sprintf("mode %o of %d:%d", st.Mode, st.Uid, st.Gid)
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return said, nil
	}
	text, err := os.ReadFile(path)
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%s of %d.%09d with %d bytes, %x", said, st.Mtim.Sec, st.Mtim.Nsec, len(text), sum[:4]), err
}
