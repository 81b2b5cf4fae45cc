package doctor

import (
	"cmp"
	"context"
	"os"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/host/mounts"
)

// root measures the tree's root if it can be copied. The host's own root and network file systems cannot.
func (l *inspection) root(ctx context.Context, w workload.Status) error {
	if l.spec.Rootfs == "" {
		return nil
	}
	path := mounts.Resolve(cmp.Or(w.Root, l.spec.Rootfs))
	seen, err := mounts.Own()
	if err != nil {
		return err
	}
	if m, ok := seen.At(path); w.Root == "" && (path == "/" || ok && slices.Contains(distributed, m.FSType)) {
		return nil
	}
	dir, err := mounts.RootOf(w.Pid)
	if err != nil {
		return err
	}
	defer dir.Close()
	l.inv.Root, l.inv.OwnRoot = &workerapi.Root{}, w.Root != ""
	l.inv.Root.Bytes, err = mirror.Size(ctx, mirror.Volume{Dir: dir, Skip: func(string) bool { return false }})
	return err
}

// takesRoot reports whether the tree's root is copied to this host. It is not if volume discovery is off, the tree has
// no private root, and this host has that directory with content.
func takesRoot(inv workerapi.Inventory) bool {
	if inv.Root == nil || inv.Spec.Rootfs == "" {
		return false
	}
	here, _ := os.ReadDir(inv.Spec.Rootfs)
	return inv.OwnRoot || inv.Spec.FindVolumes || len(here) == 0
}

// beyondRoot returns the tree's files that a host must have although the root comes along.
func beyondRoot(inv workerapi.Inventory) []workerapi.File {
	return slices.DeleteFunc(slices.Clone(inv.Files), func(f workerapi.File) bool {
		_, inVolume := volumeOf(inv.Spec, f.Path)
		return !inVolume
	})
}

// judgeRoot says which root the tree will have here.
func judgeRoot(f *findings, inv workerapi.Inventory, p place) {
	switch {
	case inv.Root == nil:
	case !p.takesRoot:
		f.warn("root", "move this host's directory away, and the tree's root comes along",
			"it goes on in this host's own %s; what it has changed in that of %s stays there", inv.Spec.Rootfs, inv.Host)
	case hasRoomFor(f, p, "its root", inv.Root.Bytes):
		f.ok("root", "%s comes along with what the tree has changed in it (%d MiB)", inv.Spec.Rootfs, inv.Root.Bytes/mebibyte)
	}
}
