package attached

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/startfiles"
	"drover/worker/internal/jobs"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
)

// Values of Finding.Check.
const (
	jobsCheck  = "jobs"
	filesCheck = "start files"
	dataCheck  = "data" // the coordinators also show these to whoever protects the workload
)

// findings collects what the doctor says.
type findings struct {
	host string
	list []workerapi.Finding
}

// add adds a warning, or a note if there is no fix.
func (f *findings) add(check, fix, format string, args ...any) *workerapi.Finding {
	one := workerapi.Finding{Check: check, Host: f.host, Verdict: workerapi.Go, Mend: fix, Detail: fmt.Sprintf(format, args...)}
	if fix != "" {
		one.Grade = workerapi.Warning
	}
	f.list = append(f.list, one)
	return &f.list[len(f.list)-1]
}

// refuseMove adds a refusal that does not hold for restore points: a recovery with other files is better than none.
func (f *findings) refuseMove(fix, format string, args ...any) *workerapi.Finding {
	one := f.add(filesCheck, fix, format, args...)
	one.Verdict, one.Grade, one.InPoints = workerapi.NoGo, "", true
	return one
}

// addJobs says which jobs follow a workload, and which may need it and do not. At an adoption it leaves out
// the jobs of other services, which may be adopted next.
func (f *findings) addJobs(v survey, atAdoption bool) {
	attach := func(name string) string { return v.spec.UpdateWith("--job " + workload.ShellWord(name)) }
	for _, j := range v.follow {
		f.add(jobsCheck, "", "job %s follows it: %s", j.Name(), j.why)
		if err := j.CheckGate(); err != nil {
			f.refuseMove(writeOrLeave(v.spec, j.Name()), "job %s cannot be switched off for a move: %v", j.Name(), err).Check = jobsCheck
		}
	}
	for _, j := range v.stay {
		fix := "if it is to follow, " + attach(j.Name())
		switch {
		case atAdoption && j.owner+j.rival != "":
			continue
		case j.owner != "":
			f.add(jobsCheck, "", "job %s follows %s, and may need this service too: %s", j.Name(), j.owner, j.why)
			continue
		case !j.CanFollow():
			fix = "only a scheduled line or shell script in UTF-8 can follow: if it is to, make it one, or a timer"
		case j.Unit == "certbot.timer":
			fix = "if it is to follow, " + v.spec.UpdateWith("--job certbot.timer --volume /etc/letsencrypt")
		}
		f.add(jobsCheck, fix+"; if not, "+attach(j.Name()+workload.JobStays), "job %s stays on this host, although %s", j.Name(), j.why)
	}
	for _, name := range v.unknown {
		f.add(jobsCheck, "to do without it, "+attach(name+workload.JobStays), "job %s is attached, but this host has none of that name that can follow it", name)
	}
}

// Notes searches for the jobs of a workload that has just been adopted or updated, and says what it has found.
func (c *Controller) Notes(ctx context.Context, name string) (notes []string) {
	var f findings
	err := c.change(name, func(s *state) error {
		r := c.here.Store.Get(name)
		if s.HandedBack = false; !r.Alive() {
			return nil
		}
		v, err := c.refreshLocked(ctx, s, r)
		f.addJobs(v, true)
		return err
	})
	for _, one := range f.list {
		if one.Mend != "" {
			one.Detail += "  → " + one.Mend
		}
		notes = append(notes, one.Detail)
	}
	if err != nil {
		notes = append(notes, err.Error())
	}
	return notes
}

// Inspect adds the outline of a tree's bundle to its inventory. It returns findings, and the paths that are carried or
// compared. The tree need not be a workload yet.
func (c *Controller) Inspect(ctx context.Context, w workload.Status, inv *workerapi.Inventory) (_ []workerapi.Finding, paths []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var v survey
	r, s := c.here.Store.Get(w.Name), &state{name: w.Name}
	if r.Spec = inv.Spec; r.Listed() && r.Pid == w.Pid {
		s = cmp.Or(c.all[w.Name], s)
		c.all[w.Name], s.ports = s, nil
		for _, l := range inv.Listeners {
			s.ports = append(s.ports, l.Port)
		}
		v, err = c.refreshLocked(ctx, s, r)
	} else {
		v, err = c.surveyLocked(ctx, s, records.Record{Spec: inv.Spec, Pid: w.Pid, Place: records.Place{Cgroup: w.Cgroup}})
		for _, j := range v.follow {
			s.Jobs = append(s.Jobs, j.Job)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	f, b := findings{host: inv.Host}, c.bundle(s, v)
	data := c.files(inv.Spec.Volumes...).DataIn(v.Applications, startOf(w.Pid, w.Started))
	f.addJobs(v, !r.Listed())
	others := c.here.Store.Others(w.Name)
	f.addData(v, b.Files, data, others)
	f.addSharedVolumes(records.Record{Spec: inv.Spec, Pid: w.Pid}, others)
	if b.Data = data.Sample; b.isEmpty() {
		return f.list, nil, nil
	}
	for _, dir := range c.files(inv.Spec.Volumes...).JobsData(b.Files) {
		fix := ""
		if dir.User.ID != 0 && !strings.Contains(dir.Path, "backup") { // root's are mostly the host's own, such as /var/log
			fix = "if they are to move, " + v.spec.AgainWith([]string{dir.Path})
		}
		f.add(jobsCheck, fix, "a job uses %s, whose files stay on this host", dir.Path)
	}
	inv.Jobs, b.Files = jobs.Names(b.Jobs), b.Files.Outline()
	for i, j := range b.Jobs {
		b.Jobs[i] = j.Outline()
	}
	inv.Attached, err = json.Marshal(b)
	return f.list, b.Files.Paths(), err
}

// CheckTarget says what becomes of a workload's start files and jobs on this host. It also returns the paths that will
// be equal to the source's, and takes the files that come along in them from those that the inventory demands.
func (c *Controller) CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (_ []workerapi.Finding, equal []string, err error) {
	spec, f, h := inv.Spec, findings{host: host}, c.files()
	spec.Name = inv.Workload
	if f.addReplacedCode(spec, c.here.Store.Others("")); len(inv.Attached) == 0 {
		return f.list, nil, nil
	}
	b, err := parseBundle(inv.Attached)
	if err != nil {
		return nil, nil, err
	}
	all, err := c.plan(ctx, spec, b, false)
	equal, prepare := b.Files.Paths(), "run `drover prepare "+host+"`"
	var left startfiles.Set
	c.mu.Lock()
	if s := c.all[spec.Name]; s != nil {
		left = s.Sent
	}
	c.mu.Unlock()
	stale := checkData(spec, b, all)
	if stale != nil {
		f.refuseMove(errs.NextOf(stale), "%s", stale)
	}
	if inv.Options.Seated && !inv.Cold { // the sandbox is made before the start files come
		named := startfiles.Named(strings.Join(inv.Hardening, " "))
		if missing := h.Missing(slices.DeleteFunc(named, func(at string) bool { return !b.Files.Lists(at) })); len(missing) > 0 {
			f.refuseMove("copy it from "+inv.Host+", as with rsync -a", "the sandbox of %s needs %s, which this host lacks", inv.Unit, some(missing))
		}
	}
	var coming, newer []string
	for _, d := range all {
		if d.Obstacle != "" {
			fix := "copy it from " + inv.Host + ", as with rsync -a"
			if startfiles.IsUnitFile(d.Root.Path) {
				fix = prepare
			} else if d.Root.Summed {
				fix += "; or, for it to move along, " + spec.AgainWith([]string{d.Root.Path})
			}
			if stale == nil { // else that copy could replace newer data
				f.add(filesCheck, fix, "the service would use this host's %s, which is missing or differs, and is not replaced: %s", some(d.Paths()), d.Obstacle)
			}
			equal = slices.DeleteFunc(equal, func(at string) bool { return at == d.Root.Path })
			continue
		}
		coming = append(coming, d.Paths()...)
		for _, ch := range d.Changes {
			if isRetired := d.Root.Retires && ch.From.Path != d.Root.Path; !isRetired && !left.Has(ch.From) && h.UndoesEdit(ch) {
				newer = append(newer, ch.From.Path)
			}
		}
	}
	inv.Files = slices.DeleteFunc(slices.Clone(inv.Files), func(open workerapi.File) bool {
		return !open.Append && open.BuildID == "" && !open.Bound && startfiles.Within(equal, open.Path) && b.Files.Lists(open.Path)
	})
	if len(coming) > 0 {
		f.add(filesCheck, "", "these become as they are on %s, and this host's own are set aside: %s", inv.Host, some(coming))
	}
	if len(newer) > 0 {
		f.add(filesCheck, "if they are the right ones, copy them to "+inv.Host+" first; for each host to keep its own, "+keepOwn(spec, path.Dir(newer[0])),
			"these are newer here than on %s, and are set aside: %s", inv.Host, some(newer))
	}
	if missing := h.Missing(b.Files.Needs); len(missing) > 0 {
		f.add(filesCheck, prepare, "its settings or jobs need what is not installed here: %s", some(missing))
	}
	for _, j := range b.Jobs {
		lacks := j.CheckHost()
		if j.Unit != "" && !supervisor.Booted() {
			lacks = errs.New(errs.Refused, "job %s needs systemd", j.Unit)
		}
		if lacks != nil {
			one := f.add(jobsCheck, prepare+"; or, for the job to stay, "+spec.UpdateWith("--job "+workload.ShellWord(j.Name()+workload.JobStays)), "%s, which this host lacks", lacks)
			one.Verdict, one.Grade = workerapi.NoGo, ""
		}
	}
	return f.list, equal, err
}

// keepOwn tells a user how to exempt a directory from being carried.
func keepOwn(spec workload.Spec, dir string) string {
	if spec.Traits().Sandboxed {
		dir += ":" + dir
	}
	return spec.UpdateWith("--volume " + workload.ShellWord(dir+":shared"))
}
