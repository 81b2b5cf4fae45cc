package doctor

import (
	"cmp"
	"context"
	"os"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/mirror"
	"drover/worker/host/mounts"
)

// measureRoot measures the tree's root if it can be copied. The host's own root and network file systems cannot.
func measureRoot(ctx context.Context, tree *check.Tree, w workload.Status) error {
	if tree.Spec.Rootfs == "" {
		return nil
	}
	path := mounts.Resolve(cmp.Or(w.Root, tree.Spec.Rootfs))
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	if m, ok := table.At(path); w.Root == "" && (path == "/" || ok && slices.Contains(check.Distributed, m.FSType)) {
		return nil
	}
	dir, err := mounts.RootOf(w.Pid)
	if err != nil {
		return err
	}
	defer dir.Close()
	tree.Inv.Root, tree.Inv.OwnRoot = &workerapi.Root{}, w.Root != ""
	tree.Inv.Root.Bytes, err = mirror.Size(ctx, mirror.Volume{Dir: dir, Skip: func(string) bool { return false }})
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

// beyondRoot returns the files that a target must have even if the tree's root is copied: those in shared volumes.
func beyondRoot(inv workerapi.Inventory) []workerapi.File {
	return slices.DeleteFunc(slices.Clone(inv.Files), func(f workerapi.File) bool {
		_, inVolume := check.VolumeOf(inv.Spec, f.Path)
		return !inVolume
	})
}

// CheckRoot says which root the tree will have here.
func (dst *filesTarget) CheckRoot(f *check.Findings, inv workerapi.Inventory) {
	switch {
	case inv.Root == nil:
	case !dst.getsRoot:
		f.Undecided("root", check.Stays+inv.Spec.Rootfs, "move this host's directory away, and the service's root comes along",
			"it goes on in this host's own %s; what it has changed in that of %s stays there", inv.Spec.Rootfs, inv.Host)
	case dst.hasSpaceFor(f, "its root", inv.Root.Bytes):
		f.OK("root", "%s comes along with what the service has changed in it (%d MiB)", inv.Spec.Rootfs, inv.Root.Bytes/check.Mebibyte)
	}
}
