package servers

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// isHere reports whether r's workload is this host's, or is on its way here.
func isHere(r records.Record) bool {
	return r.State != records.Gone && r.State != workload.Fenced && !r.Outlived && r.Stopping != records.Relinquished
}

func isArriving(r records.Record) bool {
	return r.State == records.Reserved || r.State == workload.Starting
}

// isPresent reports whether a server is on the host with that name and those records.
func isPresent(s workerapi.LocalServer, all []records.Record, host string) bool {
	return s.Workload == "" && s.Host == host || slices.ContainsFunc(all, func(r records.Record) bool {
		isAdoptedSince := s.Program != "" && r.Service.UnitName() == s.Program
		return isHere(r) && (r.Spec.Name == s.Workload || isAdoptedSince)
	})
}

// barred returns those of the servers of r's workload that are not on this host. The workloads in expected count as
// present.
func barred(r records.Record, servers []workerapi.LocalServer, expected []string, all []records.Record, host string) []workerapi.LocalServer {
	return slices.DeleteFunc(slices.Clone(servers), func(s workerapi.LocalServer) bool {
		at, err := netip.ParseAddrPort(s.At)
		isOnBridge := err == nil && !at.Addr().IsLoopback()
		return isOnBridge || slices.Contains(r.Spec.Accepted, s.Decision()) || slices.Contains(expected, s.Workload) || isPresent(s, all, host)
	})
}

// cgroupsOf returns the cgroups in which r's workload runs or may be started, below the mount point. last is the one that
// it had last, or "".
func cgroupsOf(r records.Record, last string) []string {
	all := []string{string(cgroup.For("/", r.Spec.Name))}
	if last != "" {
		all = append(all, last)
	}
	if unit := r.Service.UnitName(); unit != "" {
		slice := "/system.slice"
		if template, _, isInstance := strings.Cut(unit, "@"); isInstance {
			slice += "/system-" + template + ".slice"
		}
		all = append(all, path.Join(slice, unit))
	}
	return all
}

// problemOf describes a client that has tried to reach a server which is elsewhere. barsUnix is false on a kernel that
// cannot refuse connections to Unix sockets.
func problemOf(spec workload.Spec, s workerapi.LocalServer, barsUnix bool) reason.Reason {
	outcome := "its connections there are refused"
	if _, err := netip.ParseAddrPort(s.At); err != nil && !barsUnix {
		outcome = "this kernel cannot keep it from reaching another server there"
	}
	return reason.New(reason.ServerElsewhere, "%s looks for %s at %s, which is not on this host: %s", spec.Name, cmp.Or(s.Workload, s.Program), s.At, outcome).
		WithCommand("move both to one host; or, to let it use this host's server there, %s", spec.UpdateWith("--accept "+workload.ShellWord(s.Decision())))
}
