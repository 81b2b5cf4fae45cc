package prepare

import (
	"context"
	"path"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/host/packages"
)

// enabledTimers returns the packages' timers that each host runs for itself, as PHP's does to remove old sessions. It leaves
// out the jobs that follow a workload, and timers that would start another service.
func enabledTimers(ctx context.Context, d packages.Database, jobs []string) (all []workerapi.PackageTimer, err error) {
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return nil, err
	}
	defer units.Close()
	names, err := units.List(ctx, "active", "*.timer")
	if err != nil {
		return nil, err
	}
	files := d.Files()
	for _, name := range names {
		timer, err := units.Describe(ctx, name)
		if err != nil {
			return nil, err
		}
		started, err := units.Describe(ctx, timer.Starts)
		if err != nil {
			return nil, err
		}
		file, isPackaged := files.At(timer.File)
		if !isPackaged || packages.IsIdentity(file.Package) || !timer.Enabled || slices.Contains(jobs, name) {
			continue
		}
		startsMore := slices.ContainsFunc(started.Requires, func(unit string) bool { return path.Ext(unit) == ".service" })
		isInstance := strings.Contains(name, "@") // it works for one database or the like
		if !startsMore && !isInstance {
			all = append(all, workerapi.PackageTimer{Unit: name, Package: file.Package})
		}
	}
	return all, nil
}

// addTimers plans to enable the timers of the packages that are installed by now. On a host with services of its own,
// somebody may have disabled those of the packages that it had before.
func (p *plan) addTimers(ctx context.Context, sources []source, h *history) error {
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	for _, s := range sources {
		for _, timer := range s.Timers {
			if s.isShared && !slices.Contains(h.Installed, timer.Package) {
				continue
			}
			here, err := units.Describe(ctx, timer.Unit)
			if err != nil {
				return err
			}
			if here.File != "" && (!here.Enabled || !here.Active) {
				m := workerapi.Missing{Kind: workerapi.MissingTimer, Name: timer.Unit, Detail: "runs on " + s.Host}
				p.addOther(m, "systemctl", "enable", "--now", "--", timer.Unit)
			}
		}
	}
	return nil
}
