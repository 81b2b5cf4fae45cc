package api

import "slices"

// HindersPoints reports whether a finding of the doctor concerns restore points too. A point closes connections and leaves
// out inotify events, and a source that is recovered holds no lock.
func (f Finding) HindersPoints() bool {
	return !f.InPoints && !slices.Contains([]string{"tcp", "inotify", "shared locks"}, f.Check)
}

// WhyFilesOnly says why the workload's restore points can have its files but not its processes, or is "". It leaves out
// the obstacles that an operator can decide, and a workload that no host could start afresh.
func (i Inventory) WhyFilesOnly() string {
	if i.Container != nil {
		return i.Container.FilesOnly
	}
	if i.Unit == "" && !i.Spec.Traits().Sandboxed {
		return ""
	}
	for _, f := range i.Findings {
		isAboutDumps := f.Live || slices.Contains(aboutDumps, f.Check)
		canBeSettled := f.Resettable || f.Decision != "" || f.With != "" || f.Check == "keeper"
		if f.Verdict == NoGo && isAboutDumps && f.HindersPoints() && !canBeSettled {
			return f.Detail
		}
	}
	return ""
}
