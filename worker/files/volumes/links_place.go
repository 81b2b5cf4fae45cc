package volumes

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// linkSpot returns a path without the links in its directory.
func linkSpot(path string) string {
	return filepath.Join(osfile.Follow(filepath.Dir(path)), filepath.Base(path))
}

// LinkHolds reports whether the link's path leads to the right place on this host, or will once the volume is there.
func LinkHolds(l workerapi.VolumeLink) bool { return osfile.Follow(l.Path) == osfile.Follow(l.To) }

// VolumeOf returns the host path of the volume that a link leads into, or "" if the workload does not take that along.
func VolumeOf(l workerapi.VolumeLink, s workload.Spec) string {
	for _, dir := range s.Carried() {
		if mounts.Below(dir, l.To) {
			return dir
		}
	}
	return ""
}

// LackingLinks returns those of a workload's links that this host has to make.
func LackingLinks(all []workerapi.VolumeLink, s workload.Spec) []workerapi.VolumeLink {
	return slices.DeleteFunc(slices.Clone(all), func(l workerapi.VolumeLink) bool { return VolumeOf(l, s) == "" || LinkHolds(l) })
}

// CheckLink fails if a link of a workload cannot be made on this host, whoever uses what is in its place.
func CheckLink(l workerapi.VolumeLink, s workload.Spec) error {
	return errs.Wrap(check(l, s), "the service reaches %s by the path %s, which cannot become a link on this host", l.To, l.Path)
}

func check(l workerapi.VolumeLink, s workload.Spec) error {
	if !filepath.IsAbs(l.Path) || filepath.Clean(l.Path) != l.Path || filepath.Clean(l.To) != l.To || isKernels(linkSpot(l.Path)) {
		return errs.New(errs.Invalid, "that is no clean path of a file")
	}
	const byRealPath = "have the service use its volume's own path, or choose another host"
	at := linkSpot(l.Path)
	if err := cmp.Or(MayReplace(at), fstab.Check(at), osfile.Reachable(filepath.Dir(l.Path))); err != nil {
		return err
	}
	for _, v := range s.Volumes {
		if Nested(at, osfile.Follow(v.Host)) || Nested(at, v.Host) {
			return errs.New(errs.Refused, "it overlaps volume %s", v.Host).WithNext(byRealPath)
		}
	}
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	for _, m := range table {
		if mounts.Below(at, m.Mountpoint) {
			return errs.New(errs.Refused, "a file system is mounted at %s", m.Mountpoint).WithNext("mount that elsewhere; or " + byRealPath)
		}
	}
	return nil
}

// LinkContent returns what the link is to contain on this host. That is the source's text if it has the same meaning here,
// because systemd insists on the text of the links that it makes.
func LinkContent(l workerapi.VolumeLink) string {
	leads := l.Text
	if !filepath.IsAbs(leads) {
		leads = filepath.Dir(l.Path) + "/" + l.Text
	}
	isDirect := filepath.Clean(leads) == l.To // else it depends on other links
	if l.Text != "" && isDirect && osfile.Follow(leads) == osfile.Follow(l.To) {
		return l.Text
	}
	return l.To
}

// WriteInto makes the links that lie in one of this host's mounts in a scratch view of that mount, such as a drill's
// overlay. It removes what the view shows in their places.
func WriteInto(view, mountPoint string, all []workerapi.VolumeLink) error {
	if len(all) == 0 {
		return nil
	}
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	for _, l := range all {
		at := linkSpot(l.Path)
		if m, ok := table.At(at); !ok || m.Mountpoint != mountPoint {
			continue
		}
		if err := replaceIn(view, strings.TrimPrefix(strings.TrimPrefix(at, mountPoint), "/"), l.To); err != nil {
			return errs.Wrap(err, "make the link %s", l.Path)
		}
	}
	return nil
}

func replaceIn(view, name, to string) error {
	root, err := os.OpenRoot(view) // no link leads out of it
	if err != nil {
		return err
	}
	defer root.Close()
	if err := root.RemoveAll(name); err != nil {
		return err
	}
	if err := root.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return root.Symlink(to, name)
}
