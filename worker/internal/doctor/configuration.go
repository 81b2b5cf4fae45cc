package doctor

import (
	"context"
	"slices"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/internal/configuration"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/supervisor"
)

const checkConfiguration = "configuration"

// configuredBy returns the host's files as a workload with that spec would read them.
func configuredBy(s workload.Spec) configuration.Host {
	return configuration.Host{Moves: func(path string) bool {
		v, ok := volumeOf(s, path)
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

// configuration outlines what the tree would read of this host's /etc at a reload or a restart.
func (l *inspection) configuration(ctx context.Context) error {
	if l.container != nil || l.spec.Rootfs != "" {
		return nil
	}
	h, has := configuredBy(l.spec), l.holdings()
	unit, err := unitFiles(ctx, h, l.inv.Unit)
	if err != nil {
		return err
	}
	p := configuration.Program{Names: append(discover.NamesOf(has.Programs), l.inv.Unit), Args: has.Args}
	for _, f := range unit {
		p.Unit = append(p.Unit, f.Path)
	}
	c, err := h.Find(ctx, p)
	if c.Unit = unit; len(c.Files)+len(unit) > 0 {
		l.inv.Configuration = &c
	}
	l.judgeContent(h, c.Own)
	return err
}

// judgeContent warns of the directories that the tree's configuration names, and that do not move. staying is the part of
// that configuration which is in no volume.
func (l *inspection) judgeContent(h configuration.Host, staying []string) {
	spec, roots := l.spec.WithFound(append(l.spec.Found(), l.inv.FoundDirs()...)), slices.Clone(staying)
	for _, v := range spec.Volumes {
		if mounts.Below("/etc", v.Host) {
			roots = append(roots, v.Host)
		}
	}
	dirs := slices.DeleteFunc(h.Content(roots), func(dir string) bool { _, has := volumeOf(spec, dir); return has })
	if len(dirs) > 0 {
		f := &findings{host: l.inv.Host, list: l.inv.Findings}
		f.warn(checkConfiguration, "see that the target has the same; or, for that to move along, "+l.spec.AgainWith(dirs),
			"its configuration names %s, which stays behind", some(dirs))
		l.inv.Findings = f.list
	}
}

// lookAtConfiguration reads what this host has in the place of the tree's configuration.
func (p *place) lookAtConfiguration(ctx context.Context, inv workerapi.Inventory) (err error) {
	if inv.Configuration == nil {
		return nil
	}
	h := configuredBy(inv.Spec)
	if p.configuration, err = h.Read(ctx, *inv.Configuration); err == nil && p.unit.Cgroup != "" {
		p.configuration.Unit, err = unitFiles(ctx, h, inv.Unit)
	}
	return err
}

// judgeConfiguration says what a reload or a restart on this host would change.
func judgeConfiguration(f *findings, inv workerapi.Inventory, p place) {
	source, here := inv.Configuration, p.configuration
	if source == nil {
		return
	}
	said := len(f.list)
	changed, upgraded := configuration.Compare(source.Files, here.Files)
	if p.unit.Cgroup != "" { // else judgeUnit has said that there is none
		unit, newer := configuration.Compare(source.Unit, here.Unit)
		if upgraded = append(upgraded, newer...); len(unit) > 0 {
			f.warn(checkConfiguration, "compare `systemctl cat "+inv.Unit+"` on both hosts; copy what it needs, and run `systemctl daemon-reload`",
				"%s would start with other settings here: %s", inv.Unit, differences(unit, inv.Host, f.host))
		}
	}
	if len(changed) > 0 {
		judgeChanges(f, inv, p, changed)
	}
	switch {
	case source.Truncated || here.Truncated:
		f.warn(checkConfiguration, "compare them by hand, as with rsync -nci", "%s have too many files to compare all", some(source.Own))
	case len(upgraded) > 0:
		f.ok(checkConfiguration, "these are unchanged files of other versions of their packages: %s", differences(upgraded, inv.Host, f.host))
	case len(f.list) == said && p.unit.Cgroup != "":
		f.ok(checkConfiguration, "equal on both hosts: %s", some(append([]string{inv.Unit}, source.Own...)))
	case len(f.list) == said && len(source.Own) > 0:
		f.ok(checkConfiguration, "equal on both hosts: %s", some(source.Own))
	}
}

// judgeChanges reports files that somebody has changed on one of the hosts. It refuses a package's service that was
// configured only on its source.
func judgeChanges(f *findings, inv workerapi.Inventory, p place, changed []configuration.Difference) {
	c := inv.Configuration
	in := func(root string, d configuration.Difference) bool { return mounts.Below(root, d.Path) }
	roots := slices.DeleteFunc(slices.Concat(c.Own, c.Others), func(root string) bool {
		return !slices.ContainsFunc(changed, func(d configuration.Difference) bool { return in(root, d) })
	})
	own := slices.DeleteFunc(slices.Clone(changed), func(d configuration.Difference) bool {
		return !slices.ContainsFunc(c.Own, func(root string) bool { return in(root, d) })
	})
	fix := "make " + strings.Join(roots, ", ") + " equal on both hosts"
	roots = slices.DeleteFunc(roots, func(root string) bool { // a volume must exist
		return !slices.ContainsFunc(c.Files, func(file workerapi.ConfigurationFile) bool {
			return mounts.Below(root, file.Path) && file.Sum != "" && (!file.Link || file.Path != root)
		})
	})
	if len(roots) > 0 {
		fix += "; or, for that to move along, " + inv.Spec.AgainWith(roots)
	}
	if c.Packaged && p.unit.Cgroup != "" && configuration.LeavesDefaults(own) {
		f.no(checkConfiguration, fix, "%s is configured only on %s, so a reload or restart here would load its package's defaults: %s",
			inv.Unit, inv.Host, differences(own, inv.Host, f.host))
		f.list[len(f.list)-1].InPoints = true // a recovery with other settings is better than none
		return
	}
	f.warn(checkConfiguration, fix, "a reload or restart here would load other settings: %s", differences(changed, inv.Host, f.host))
}

func differences(all []configuration.Difference, source, target string) string {
	var texts []string
	for _, d := range all {
		texts = append(texts, d.Describe(source, target))
	}
	return some(texts)
}
