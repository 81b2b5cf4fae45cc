package snapshot

import (
	"net/netip"
	"slices"
	"sync"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/host/mounts"
	"drover/worker/network"
)

// hasPortTaken reports whether another program listens where the stored tree did.
func (x Restoration) hasPortTaken(s workload.Spec) bool {
	wanted, _ := image.Listeners(files.Through(x.From.images().File)) // without an answer, none counts as taken
	var taken []socktab.TCP
	_ = network.Within(x.Host.Address(s).NetNS(), func() (err error) {
		taken, err = socktab.ListTCP(1 << socktab.Listening)
		return err
	})
	return slices.ContainsFunc(taken, func(other socktab.TCP) bool {
		return slices.ContainsFunc(wanted, func(own netip.AddrPort) bool {
			a := own.Addr()
			b := other.Local.Addr()
			return own.Port() == other.Local.Port() && a.Is4() == b.Is4() && (a == b || a.IsUnspecified() || b.IsUnspecified())
		})
	})
}

// checkSocketPaths fails if another program listens at a path of the stored tree's unix sockets. CRIU would replace the file, and
// that program's clients would reach the tree.
func (x Restoration) checkSocketPaths(s workload.Spec) error {
	if x.Host.Drill || !s.SeesHostsPaths() {
		return nil
	}
	paths, _ := image.ListenerPaths(files.Through(x.From.images().File)) // the restore reports bad images
	paths = slices.DeleteFunc(paths, func(path string) bool {
		return slices.ContainsFunc(x.privateDirs(s), func(dir string) bool { return mounts.Below(dir, path) })
	})
	ofSystemd := sync.OnceValue(func() map[uint64]bool { return proc.Sockets(1) })
	isOfSocketUnit := func(inode uint32) bool { return x.Manifest.Unit != "" && ofSystemd()[uint64(inode)] } // the driver sees to those
	if taken := socktab.TakenPaths(paths, isOfSocketUnit); len(taken) > 0 {
		return errs.New(errs.Refused, "another program here listens at %s, as the service does", taken[0]).
			WithNext("end that program, or choose another host")
	}
	return nil
}

// privateDirs returns the directories in which the stored tree does not see this host's files.
func (x Restoration) privateDirs(s workload.Spec) []string {
	dirs := s.OwnDirs()
	for _, v := range s.Volumes {
		if v.Inside != v.Host {
			dirs = append(dirs, v.Inside)
		}
	}
	for i, dir := range driver.PrivateDirs {
		if x.From.Stored(x.Manifest).Has(files.Tmp + i) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
