package local

import (
	"bytes"
	"maps"

	"golang.org/x/sys/unix"

	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
)

// PlanAdjustments adds the changes that give the host's own packages' files the attributes that another host's have.
func (m *Merge) PlanAdjustments(p *installPlan, all []inventory.Adjustment) {
	for _, theirs := range all {
		at := string(theirs.Path)
		_, isPackages := m.Packages.At(at)
		ours := statOf(m.Root + at)
		switch {
		case !isPackages, ours == nil, ours.Mode&unix.S_IFMT != theirs.Mode&unix.S_IFMT, !isDir(ours) && ours.Mode&unix.S_IFMT != unix.S_IFREG:
			continue
		case m.brought[at], m.Untouchable.Covers(at), inventory.ClassOf(at) == inventory.Identity, inventory.IsGrant(at):
			continue
		case !isDir(ours) && !inventory.IsShipped(m.Packages, m.Root, at, ours): // it may have secrets of this host
			continue
		case theirs.ByScript && ours.Mtim.Nano() != theirs.Mtime && theirs.Mode&(unix.S_ISUID|unix.S_ISGID) != 0: // it is another version
			continue
		}
		has, err := mirror.AttributesAt(unix.AT_FDCWD, m.Root+at, ours)
		if err != nil { // it has just been removed
			continue
		}
		to := theirs.Attributes
		to.Mtime, to.FarMtime, to.Atime, to.Extended = has.Mtime, has.FarMtime, has.Atime, maps.Clone(to.Extended)
		for name, value := range to.Extended {
			to.Extended[name] = bytes.Clone(value)
		}
		if m.Owners.translate(&to); !sameAttributes(has, &to) {
			p.Changes = append(p.Changes, installChange{Do: adjust, Path: theirs.Path, Had: true, to: &to})
		}
	}
}
