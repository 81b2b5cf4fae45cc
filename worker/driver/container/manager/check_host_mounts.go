package manager

import (
	"path/filepath"
	"slices"

	"drover/worker/host/mounts"
)

// managerSockets are the names of the sockets through which a container controls its host's containers.
var managerSockets = []string{"docker.sock", "podman.sock", "containerd.sock"}

// showsHost reports whether a container watches or controls its host through a mount of this path. What its program
// remembers of that host would be wrong on another, so the program has to start anew there.
func showsHost(source string) bool {
	source = mounts.Resolve(source)
	return slices.Contains([]string{"/", "/proc", "/sys", "/run"}, source) || slices.Contains(managerSockets, filepath.Base(source))
}

// holdsNoData reports whether every host has its own file at this path, in which no container keeps data. People mount
// these without :ro.
func holdsNoData(source string) bool {
	if slices.Contains([]string{"/etc/localtime", "/etc/timezone", "/etc/machine-id", "/etc/os-release"}, filepath.Clean(source)) {
		return true
	}
	source = mounts.Resolve(source)
	return source != "/" && showsHost(source) || mounts.Below("/proc", source) || mounts.Below("/sys", source)
}

// checkHostMounts allows only a cold move for a container of docker or podman that watches or controls its host.
func (e *Inspection) checkHostMounts() {
	var rules []CheckRule
	for _, m := range e.Config.Mounts {
		rules = append(rules, CheckRule{
			Applies: e.Container.Pod == nil && m.IsBind() && showsHost(m.Source),
			What:    "has its host's " + m.Source + " mounted", Fix: "start it without that", LiveOnly: true,
		})
	}
	e.Findings = append(ApplyRules(e.Report.Needs.Name, rules), e.Findings...) // they explain the findings about mounts below them
}

// whyNoDump returns the first finding that allows only a cold move, or "".
func (e *Inspection) whyNoDump() string {
	for _, f := range e.Findings {
		if f.Refuses && f.Live {
			return f.Detail
		}
	}
	return ""
}
