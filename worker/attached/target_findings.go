package attached

import (
	"context"
	"path"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
)

// CheckTarget says what becomes of a workload's start files and jobs on this host. It also returns the paths that will
// be equal to the source's, and takes the files that come along in them from those that the inventory demands.
func (c *Controller) CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, equal []string, err error) {
	spec, f, h := inv.Spec, findings{host: host}, c.files()
	spec.Name = inv.Workload
	f.addOlderPackages(*inv)
	if f.addReplacedCode(spec, c.here.Store.Others("")); len(inv.Attached) == 0 {
		return f.list, nil, nil
	}
	b, err := parseBundle(inv.Attached)
	if err != nil {
		return nil, nil, err
	}
	f.addLackingPackages(b.Packages)
	all, err := c.plan(ctx, spec, b, false)
	if err != nil {
		return nil, nil, err
	}
	f.addDeclined(spec, inv.Host, all)
	equal = slices.DeleteFunc(b.Files.Paths(), func(at string) bool {
		return slices.ContainsFunc(all, func(d startfiles.Difference) bool { return d.Root.Path == at && d.Obstacle != "" })
	})
	inv.Files = slices.DeleteFunc(slices.Clone(inv.Files), func(open workerapi.File) bool {
		return !open.Append && open.BuildID == "" && !open.Bound && startfiles.Within(equal, open.Path) && b.Files.Lists(open.Path)
	})
	f.addComing(spec, inv.Host, all, h, c.leftBy(spec.Name))
	for _, missing := range h.Missing(b.Files.Needs) {
		f.undecided(filesCheck, "differs:"+missing, f.prepare(), "its settings or jobs need %s, which is not installed here", missing)
		f.setCode(errs.Unprepared)
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer units.Close()
	if err := f.addRequiredUnits(ctx, units, *inv); err != nil {
		return nil, nil, err
	}
	err = f.addArrivingJobs(ctx, units, spec, b, all)
	return f.list, equal, err
}

func (f *findings) prepare() string { return "run `drover prepare " + f.host + "`" }

// setCode gives the latest finding a code.
func (f *findings) setCode(code errs.Code) { f.list[len(f.list)-1].Code = code }

// leftBy outlines the start files that a workload has left here.
func (c *Controller) leftBy(name string) (left startfiles.Set) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.all[name]; s != nil {
		left = s.Sent
	}
	return left
}

// addDeclined refuses the start files that differ and cannot come along from the host source.
func (f *findings) addDeclined(spec workload.Spec, source string, all []startfiles.Difference) {
	for _, d := range all {
		if d.Obstacle == "" || d.Obstacle == notInstalled { // the check of the service manager refuses the latter
			continue
		}
		fix := "copy it from " + source + ", as with rsync -a"
		var code errs.Code
		if startfiles.IsUnitFile(d.Root.Path) && !d.Changes[0].From.Exists() {
			fix = f.prepare()
			code = errs.Unprepared
		} else if d.Root.Summed {
			fix += "; or, for it to move along, " + spec.AgainWith([]string{d.Root.Path})
		}
		f.undecided(filesCheck, "differs:"+d.Root.Path, fix,
			"the service would use this host's %s, which is missing or differs, and is not replaced: %s", some(d.Paths()), d.Obstacle)
		f.setCode(code)
	}
}

// addComing names the files of this host that become as they are on source. left is what the workload has left here.
func (f *findings) addComing(spec workload.Spec, source string, all []startfiles.Difference, h startfiles.Host, left startfiles.Set) {
	var coming, newer []string
	for _, d := range all {
		if d.Obstacle != "" {
			continue
		}
		coming = append(coming, d.Paths()...)
		for _, ch := range d.Changes {
			if isRetired := d.Root.Retires && ch.From.Path != d.Root.Path; !isRetired && !left.Has(ch.From) && h.UndoesEdit(ch) {
				newer = append(newer, ch.From.Path)
			}
		}
	}
	if len(coming) > 0 {
		f.add(filesCheck, "", "these become as they are on %s, and this host's own are set aside: %s", source, some(coming))
	}
	if len(newer) > 0 {
		f.add(filesCheck, "if they are the right ones, copy them to "+source+" first; for each host to keep its own, "+keepOwn(spec, path.Dir(newer[0])),
			"these are newer here than on %s, and are set aside: %s", source, some(newer))
	}
}

// addRequiredUnits refuses a unit that comes along, if systemd could not start it here.
func (f *findings) addRequiredUnits(ctx context.Context, units supervisor.Units, inv workerapi.Inventory) error {
	if !supervisor.Booted() {
		return nil
	}
	for _, name := range inv.UnitOutline.Requires {
		required, err := units.Describe(ctx, name)
		if err != nil {
			return err
		}
		if required.File == "" {
			f.undecided(filesCheck, "unit:"+name, f.prepare(), "%s could not start again here without %s", inv.Unit, name)
			f.setCode(errs.Unprepared)
		}
	}
	return nil
}
