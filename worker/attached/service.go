package attached

import (
	"cmp"
	"context"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/files/volumes"
	"drover/worker/jobs"
	"drover/worker/records"
)

// service is a workload, or another service of this host.
type service struct {
	jobs.Service
	spec        workload.Spec
	program     startfiles.Program // zero if nothing restarts it from the host's files
	triggers    []string
	unitFile    string // that defines Unit
	credentials []supervisor.Credential
	requires    []string // the services without which Unit does not start
	project     string   // its compose project, or ""

	isWorkload bool // only set by others
}

// describe finds out how r's workload is started, and by what its jobs can be recognised.
func (c *Controller) describe(ctx context.Context, units supervisor.Units, r records.Record) (s service, err error) {
	traits := r.Spec.Traits()
	s.spec, s.Name, s.Dirs = r.Spec, r.Spec.Name, r.Spec.Carried()
	if _, s.Container = r.Spec.Container(); traits.OwnRoot {
		err = s.readProject(ctx, r)
		return s, err
	}
	s.readProcesses(proc.InCgroup(r.Place.Cgroup))
	if traits.Sandboxed {
		s.program = startfiles.Program{Commands: [][]string{r.Spec.Command}, Dir: r.Spec.Dir, HasOwnBinary: true}
		if !slices.ContainsFunc(r.Spec.Command[1:], func(arg string) bool { return strings.Contains(arg, "/") }) { // else it is told what to read
			s.program.Names = []string{path.Base(r.Spec.Command[0])}
		}
	} else {
		d, err := units.Describe(ctx, cmp.Or(r.Service.Name, supervisor.Systemd(r.Spec.Find.Unit).Name))
		if err != nil || d.File == "" {
			return s, err
		}
		s.readUnit(d, cmp.Or(r.Pid, d.Main))
		handlers, err := units.Handlers(ctx, d)
		if err != nil {
			return s, err
		}
		for _, h := range handlers {
			s.program.Files = append(s.program.Files, h.StartPaths()...)
			s.program.Commands = append(s.program.Commands, h.Commands...)
		}
	}
	s.Files = c.files(r.Spec.Volumes...).Find(s.program).Roots
	for _, at := range s.Files {
		if info, err := os.Stat(at); err == nil && info.IsDir() && startfiles.ApplicationDir(at) == at {
			s.Applications = append(s.Applications, at)
		}
	}
	return s, nil
}

// Debian's ranges of user ids.
const (
	firstLogin = 1000
	nobody     = 65534
)

func (s *service) readProcesses(pids []int) {
	const enough = 16
	seen := map[int]bool{0: true, nobody: true}
	for _, pid := range pids[:min(len(pids), enough)] {
		status := proc.Status(pid)
		uid, _ := strconv.Atoi(status.First("Uid"))
		if s.Programs = append(s.Programs, status.First("Name")); seen[uid] {
			continue
		}
		seen[uid] = true
		if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && (uid < firstLogin || u.Username == s.Name) {
			s.Users = append(s.Users, u.Username)
		} else if err == nil {
			s.Logins = append(s.Logins, u.Username)
		}
	}
}

func (s *service) readUnit(d supervisor.Definition, main int) {
	s.Unit, s.triggers, s.VariableFiles, s.Dirs = d.Name, d.TriggeredBy, d.VariableFiles, append(s.Dirs, d.Dirs...)
	s.unitFile = d.File
	s.credentials = d.Credentials
	s.requires = slices.DeleteFunc(slices.Clone(d.Requires), func(unit string) bool { return path.Ext(unit) != ".service" })
	line, _ := proc.Head(main, "cmdline") // a unit may only run a starter, such as pg_ctlcluster
	s.program = startfiles.Program{
		Names: []string{d.Name}, Dir: d.Dir, Files: d.StartPaths(),
		Commands: append(d.Commands, strings.Split(string(line), "\x00")),
	}
	if startfiles.IsPackaged(d.File) {
		s.program.Names = append(s.program.Names, volumes.NamesOf(s.Programs)...)
	}
}

// hostServices lists the beginnings of the names of services that run other users' programs, or only serve the host.
var hostServices = []string{"cron.", "crond.", "cronie.", "anacron.", "atd.", "ssh.", "user@", "getty@", "systemd-", "dbus.", "drover-"}

// others describes this host's workloads and running services, except one workload and its unit.
func (c *Controller) others(ctx context.Context, units supervisor.Units, name, unit string) (all []service, err error) {
	running, err := units.List(ctx, "running", "*.service")
	if err != nil {
		return nil, err
	}
	here := c.here.Store.Others(name)
	for _, other := range running {
		if other == unit || slices.ContainsFunc(hostServices, func(prefix string) bool { return strings.HasPrefix(other, prefix) }) ||
			slices.ContainsFunc(here, func(r records.Record) bool { return r.Service.Name == other }) {
			continue
		}
		d, err := units.Describe(ctx, other)
		if err != nil {
			return nil, err
		}
		if d.Cgroup != "" && !slices.ContainsFunc(d.TriggeredBy, func(by string) bool { return path.Ext(by) != ".socket" }) { // else it is a job
			spec := workload.Spec{Name: other, Kind: workload.Adopt, Find: workload.Find{Unit: other}}
			here = append(here, records.Record{Spec: spec, State: workload.Running, Place: records.Place{Cgroup: c.here.Mount + d.Cgroup}})
		}
	}
	for _, r := range here {
		if !r.Listed() || r.Stopping == records.Relinquished || r.State == workload.Fenced {
			continue
		}
		s, err := c.describe(ctx, units, r)
		if err != nil && !r.Spec.Traits().OwnRoot { // a dockerd that is down hinders no other workload
			return nil, err
		}
		s.isWorkload = c.here.Store.Get(r.Spec.Name).Listed()
		all = append(all, s)
	}
	return all, nil
}
