package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/files/mirror"
)

// An item up to these limits is summed by its content, because two hosts often have such files from the same source, with
// different times. A larger one is summed by its names, sizes, times and attributes.
const (
	maxReadNames = 256
	maxReadBytes = 4 << 20
)

type cachedSum struct {
	changed  Generation
	quickSum uint64
	sum      string
	digests  Digests
}

// Digests has a digest of the content and the mode of each local file of an item. Its users must not change it.
type Digests map[Path]string

// Sum returns a text that is equal on two hosts with the same local files in an item, and "" if there are none. The
// digests are nil for a large item.
func (inv *Inventory) Sum(item Item) (string, Digests) {
	if item.Names == 0 {
		return "", Digests{}
	}
	if item.Names > maxReadNames || item.Bytes > maxReadBytes {
		return fmt.Sprintf("%016x", item.quickSum+inv.extendedSum(item)), nil
	}
	at := string(item.Path)
	inv.mu.Lock()
	cached, changed, packages := inv.sums[at], inv.changedLocked(at), inv.rules.packages
	inv.mu.Unlock()
	if cached.changed == changed && cached.quickSum == item.quickSum {
		return cached.sum, cached.digests
	}

	sum, except, digests := sha256.New(), PathsOf(item.Except...), Digests{}
	_ = filepath.WalkDir(inv.cfg.Root+at, func(found string, entry fs.DirEntry, err error) error { // what is gone has no part in it
		file := strings.TrimPrefix(found, inv.cfg.Root)
		var st unix.Stat_t
		if err != nil || except.Has(file) || inv.Omits(file) || unix.Lstat(found, &st) != nil {
			return skipEntry(entry)
		}
		_, isListed := packages.At(file)
		switch {
		case entry.Type() == fs.ModeSocket, entry.IsDir() && isListed:
		case entry.IsDir(), !IsShipped(packages, inv.cfg.Root, file, &st):
			digest := digestOf(found, &st)
			fmt.Fprintf(sum, "%q %d %d %s\n", file, st.Uid, st.Gid, digest)
			if !entry.IsDir() {
				digests[Path(file)] = digest
			}
		}
		return nil
	})
	cached = cachedSum{changed, item.quickSum, hex.EncodeToString(sum.Sum(nil)[:10]), digests}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.sums[at] = cached
	return cached.sum, digests
}

// Clashes returns the paths at which this host has something else than another host's digests say, in order.
func (inv *Inventory) Clashes(theirs Digests) (paths []Path) {
	for _, at := range slices.Sorted(maps.Keys(theirs)) {
		var st unix.Stat_t
		if found := inv.cfg.Root + string(at); unix.Lstat(found, &st) == nil && digestOf(found, &st) != theirs[at] {
			paths = append(paths, at)
		}
	}
	return paths
}

func skipEntry(entry fs.DirEntry) error {
	if entry != nil && entry.IsDir() {
		return fs.SkipDir
	}
	return nil
}

// digestOf covers all that a program could find at a path, except its times and its owner.
func digestOf(found string, st *unix.Stat_t) string {
	sum := sha256.New()
	describe(sum, found, st)
	return hex.EncodeToString(sum.Sum(nil)[:10])
}

func describe(to io.Writer, found string, st *unix.Stat_t) {
	a, err := mirror.AttributesAt(unix.AT_FDCWD, found, st)
	if err != nil {
		return
	}
	fmt.Fprintf(to, "%o %d %q", a.Mode, a.Device, a.Link)
	for _, name := range slices.Sorted(maps.Keys(a.Extended)) {
		if !mirror.IsHostsLabel(name) {
			fmt.Fprintf(to, " %q=%x", name, a.Extended[name])
		}
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return
	}
	fmt.Fprintf(to, " %d ", st.Size)
	if f, err := os.OpenFile(found, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOATIME, 0); err == nil {
		defer f.Close()
		_, _ = io.Copy(to, io.LimitReader(f, maxReadBytes)) // a part gives another sum than the whole
	}
}
