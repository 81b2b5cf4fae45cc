package driver

import (
	"drover/engine"
	"drover/worker/hooks"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// dumpSettings returns the hook that saves the tree's cgroup limits and priorities in its images.
func dumpSettings() hooks.Dump {
	return hooks.Dump{
		Name: hooks.Settings,
		WhileFrozen: func(req engine.DumpRequest) error {
			s, err := settings.Read(cgroup.Group(req.Tree.Cgroup))
			if err != nil {
				return err
			}
			return s.Save(req.Images)
		},
	}
}

// restoreSettings returns the hook that gives a restored tree the limits and priorities in its images. Those that this
// host cannot apply are logged, and stored in missed unless it is nil.
func restoreSettings(h *resources.Host, r records.Record, missed *[]string) hooks.Restore {
	var saved *settings.Settings
	return hooks.Restore{
		Name: hooks.Settings,
		ImagesReady: func(req engine.RestoreRequest) (err error) {
			if saved, err = settings.Load(req.Images); saved != nil {
				saved.Limits = h.PrepareLimits(r, saved.Limits)
			}
			return err
		},
		After: func(req engine.RestoreRequest, hold engine.Hold) error {
			lacking, err := saved.Apply(cgroup.Group(req.Cgroup), hold.Pid())
			if missed != nil {
				*missed = lacking
			}
			if err == nil {
				warnOfMissed(h, r.Spec.Name, lacking)
			}
			return err
		},
	}
}

// warnOfMissed logs each setting that a restored tree could not be given.
func warnOfMissed(h *resources.Host, workload string, missed []string) {
	for _, what := range missed {
		h.Log.Warn("a rebuilt tree lacks a setting that it had", "workload", workload, "setting", what)
	}
}
