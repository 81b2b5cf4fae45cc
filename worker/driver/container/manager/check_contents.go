package manager

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// A read-only bind mount does not move, so the container gets the target's files. Nor do the files of its unit replace
// the target's. Both hosts sum up all of these.

const (
	maxCompared = 100_000 // files of one mount
	// maxRead is the size in bytes up to which the files of a mount are read. Larger ones are known by sizes and times.
	maxRead = 64 << 20
)

// ofEachHost lists the directories that the system fills, and the files that say who and where a host is.
var ofEachHost = []string{
	"/bin", "/dev", "/lib", "/lib64", "/run", "/sbin", "/usr/bin", "/usr/lib", "/usr/libexec", "/usr/sbin", "/usr/share",
	"/etc/hostname", "/etc/hosts", "/etc/resolv.conf",
}

// SumContents returns the Contents of a container of this host.
func SumContents(ctx context.Context, spec workload.Spec, c workerapi.Container) map[string]string {
	if pod, _ := spec.PodContainer(); pod != "" { // Kubernetes defines a hostPath as the node's, and provides the rest
		return nil
	}
	all := map[string]string{}
	for _, path := range slices.Concat(c.Paths, c.UnitFiles, c.UnitPaths) {
		isIn := func(dir string) bool {
			return mounts.Below(dir, path) || mounts.Below(mounts.Resolve(dir), mounts.Resolve(path))
		}
		if !holdsNoData(path) && !showsHost(path) && !slices.ContainsFunc(slices.Concat(ofEachHost, spec.Shared(), spec.Carried()), isIn) {
			all[path], _ = sumFiles(ctx, path) // the target refuses what has no sum
		}
	}
	return all
}

// SameContents refuses an incoming container for each path at which it would find other files here.
func SameContents(ctx context.Context, inv workerapi.Inventory) (found Findings) {
	c := inv.Container
	if c == nil {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(c.Contents)) {
		if !Exists(path) { // it comes along, or is refused as missing
			continue
		}
		fix := "for it to move along, " + inv.Spec.AgainWith([]string{path})
		if slices.Contains(c.UnitFiles, path) {
			fix = "for that one to come along, move this one away and run `systemctl daemon-reload`"
		}
		if c.Contents[path] == "" {
			found.Undecided("uncompared:"+path, fix,
				"the container would get this host's %s, and that of %s has too many files to compare, or cannot be read", path, inv.Host)
		} else if has, _ := sumFiles(ctx, path); has != c.Contents[path] {
			found.Undecided("differs:"+path, "make it equal on both hosts; or, "+fix,
				"the container would get this host's %s, which differs from that of %s", path, inv.Host)
		}
	}
	return found
}

// listed is a file below a mount.
type listed struct {
	path string
	fs.FileInfo
}

// sumFiles returns a digest of the names, modes, owners and contents of all files at a path.
func sumFiles(ctx context.Context, path string) (string, error) {
	root := mounts.Resolve(path)
	var all []listed
	var bytes int64
	err := filepath.Walk(root, func(at string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if len(all) == maxCompared {
			return errs.New(errs.Refused, "%s has over %d files", path, maxCompared)
		}
		all = append(all, listed{at, info})
		if info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return ctx.Err()
	})
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	for _, f := range all {
		owner := f.Sys().(*syscall.Stat_t)
		fmt.Fprintf(sum, "%q %v %d %d\n", f.path[len(root):], f.Mode(), owner.Uid, owner.Gid)
		if err := f.writeContent(sum, bytes <= maxRead); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%.16x", sum.Sum(nil)), nil
}

// writeContent writes what a file holds, or its size and time unless read is set.
func (f listed) writeContent(to io.Writer, read bool) error {
	switch {
	case f.Mode().Type() == fs.ModeSymlink:
		target, err := os.Readlink(f.path)
		fmt.Fprintf(to, "%q\n", target)
		return err
	case !f.Mode().IsRegular():
		return nil
	case !read:
		fmt.Fprintln(to, f.Size(), f.ModTime().Unix())
		return nil
	}
	file, err := os.OpenFile(f.path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	fmt.Fprintln(to, f.Size())
	_, err = io.Copy(to, io.LimitReader(file, f.Size()))
	return err
}
