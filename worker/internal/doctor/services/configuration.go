package services

import (
	"context"
	"fmt"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/doctor/volumes"
	"drover/worker/internal/files/configuration"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/supervisor"
)

const configurationCheck = "configuration"

// configuredBy returns the host's files as a workload with that spec would read them.
func configuredBy(s workload.Spec) configuration.Host {
	return configuration.Host{Moves: func(path string) bool {
		v, ok := base.VolumeOf(s, path)
		return ok && !v.Shared
	}}
}

// unitFiles describes the files of a unit that stay on their host.
func unitFiles(ctx context.Context, h configuration.Host, unit string) (all []workerapi.ConfigurationFile, err error) {
	if unit == "" || !supervisor.Booted() {
		return nil, nil
	}
	files, err := supervisor.Systemd(unit).OwnFiles(ctx)
	for _, f := range files {
		if !h.Moves(f.Path) {
			all = append(all, configuration.OfUnit(f.Path, f.Content))
		}
	}
	return all, err
}

// InspectConfiguration records the files in /etc, and the unit's files, that the tree would read at a reload or a
// restart.
func InspectConfiguration(ctx context.Context, tree *base.Tree) error {
	if tree.Spec.Traits().OwnRoot {
		return nil
	}
	h, has := configuredBy(tree.Spec), volumes.Holdings(tree)
	unit, err := unitFiles(ctx, h, tree.Inv.Unit)
	if err != nil {
		return err
	}
	p := configuration.Program{Names: append(discover.NamesOf(has.Programs), tree.Inv.Unit), Args: has.Args}
	for _, f := range unit {
		p.Unit = append(p.Unit, f.Path)
	}
	c, err := h.Find(ctx, p)
	if c.Unit = unit; len(c.Files)+len(unit) > 0 {
		tree.Inv.Configuration = &c
	}
	checkContent(tree, h, c.Own)
	return err
}

// checkContent refuses to leave the directories that the tree's configuration names. staying is the part
// of that configuration which is in no volume.
func checkContent(tree *base.Tree, h configuration.Host, staying []string) {
	spec, roots := tree.Spec.WithFound(append(tree.Spec.Found(), tree.Inv.FoundDirs()...)), slices.Clone(staying)
	for _, v := range spec.Volumes {
		if mounts.Below("/etc", v.Host) {
			roots = append(roots, v.Host)
		}
	}
	dirs := slices.DeleteFunc(h.Content(roots), func(dir string) bool { _, has := base.VolumeOf(spec, dir); return has })
	tree.Findings.UndecidedEach(tree.Spec, configurationCheck, base.Stays, dirs, "to take it along, "+tree.Spec.AgainWith(dirs),
		"its configuration names %s, which stays behind")
}

// inspectConfiguration reads this host's files at the paths of the tree's configuration.
func (dst *Target) inspectConfiguration(ctx context.Context, inv workerapi.Inventory) (err error) {
	if inv.Configuration == nil {
		return nil
	}
	h := configuredBy(inv.Spec)
	if dst.configuration, err = h.Read(ctx, *inv.Configuration); err == nil && dst.HasUnit() {
		dst.configuration.Unit, err = unitFiles(ctx, h, inv.Unit)
	}
	return err
}

// CheckConfiguration says what a reload or a restart on this host would change.
func (dst *Target) CheckConfiguration(f *base.Findings, inv workerapi.Inventory) {
	source, here := inv.Configuration, dst.configuration
	if source == nil {
		return
	}
	said := len(f.List)
	comes := false
	isCarried := func(d configuration.Difference) bool {
		is := slices.ContainsFunc(dst.Carried, func(root string) bool { return mounts.Below(root, d.Path) })
		comes = comes || is
		return is
	}
	changed, upgraded := configuration.Compare(source.Files, here.Files)
	changed = slices.DeleteFunc(changed, isCarried)
	if dst.HasUnit() { // else CheckUnit has said that there is none
		unit, newer := configuration.Compare(source.Unit, here.Unit)
		if unit, upgraded = slices.DeleteFunc(unit, isCarried), append(upgraded, newer...); len(unit) > 0 {
			f.Undecided(configurationCheck, base.Differs+inv.Unit,
				"compare `systemctl cat "+inv.Unit+"` on both hosts; copy what it needs, and run `systemctl daemon-reload`",
				"%s would start with other settings here: %s", inv.Unit, differences(unit, inv.Host, f.Host))
		}
	}
	if len(changed) > 0 {
		dst.checkChanges(f, inv, changed)
	}
	switch {
	case source.Truncated || here.Truncated:
		f.UndecidedEach(inv.Spec, configurationCheck, base.Uncompared, slices.Concat(source.Own, source.Others), "compare it by hand, as with rsync -nci",
			"its settings have too many files to compare all, so %s may differ here")
	case len(upgraded) > 0:
		f.OK(configurationCheck, "these are unchanged files of other versions of their packages: %s", differences(upgraded, inv.Host, f.Host))
	case comes: // the check of the start files names them
	case len(f.List) == said && dst.HasUnit():
		f.OK(configurationCheck, "equal on both hosts: %s", base.Some(append([]string{inv.Unit}, source.Own...)))
	case len(f.List) == said && len(source.Own) > 0:
		f.OK(configurationCheck, "equal on both hosts: %s", base.Some(source.Own))
	}
}

// checkChanges refuses settings that somebody has changed on one of the hosts, and that do not come along.
func (dst *Target) checkChanges(f *base.Findings, inv workerapi.Inventory, changed []configuration.Difference) {
	c := inv.Configuration
	for _, root := range slices.Concat(c.Own, c.Others) {
		inRoot := slices.DeleteFunc(slices.Clone(changed), func(d configuration.Difference) bool { return !mounts.Below(root, d.Path) })
		if len(inRoot) == 0 {
			continue
		}
		fix := "make " + root + " equal on both hosts"
		if existsOnSource(c, root) {
			fix += "; or, for that to move along, " + inv.Spec.AgainWith([]string{root})
		}
		what := "a reload or restart here would load other settings"
		if c.Packaged && dst.HasUnit() && slices.Contains(c.Own, root) && configuration.OnlyOnSource(inRoot) {
			what = fmt.Sprintf("%s is configured only on %s, so a reload or restart here would load its package's defaults", inv.Unit, inv.Host)
		}
		f.Undecided(configurationCheck, base.Differs+root, fix, "%s: %s", what, differences(inRoot, inv.Host, f.Host))
	}
}

// existsOnSource reports whether the source has files at root, which a volume needs.
func existsOnSource(c *workerapi.Configuration, root string) bool {
	return slices.ContainsFunc(c.Files, func(file workerapi.ConfigurationFile) bool {
		return mounts.Below(root, file.Path) && file.Sum != "" && (!file.Link || file.Path != root)
	})
}

func differences(all []configuration.Difference, source, target string) string {
	var texts []string
	for _, d := range all {
		texts = append(texts, d.Describe(source, target))
	}
	return base.Some(texts)
}

// Reconfigured says what a reload or a restart would change for a tree that was restored here. was is the configuration
// on the host where the tree was saved.
func Reconfigured(ctx context.Context, spec workload.Spec, unit string, was *workerapi.Configuration) (notes []string, err error) {
	inv := workerapi.Inventory{Host: "its former host", Spec: spec, Unit: unit, Configuration: was}
	dst, err := InspectTarget(ctx, inv)
	if err != nil {
		return nil, err
	}
	f := &base.Findings{Host: "this host"}
	dst.CheckConfiguration(f, inv)
	for _, found := range f.List {
		if found.Mend != "" {
			notes = append(notes, fmt.Sprintf("%s  → %s", found.Detail, found.Mend))
		}
	}
	return notes, nil
}
