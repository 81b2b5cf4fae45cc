package attached

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/jobs"
	"drover/worker/records"
)

// Values of Finding.Check.
const (
	jobsCheck  = "jobs"
	filesCheck = "start files"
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

// undecided adds a refusal that the operator can overrule by recording decision.
func (f *findings) undecided(check, decision, fix, format string, args ...any) {
	one := f.add(check, fix, format, args...)
	one.Verdict, one.Grade, one.Decision = workerapi.NoGo, "", decision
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
		if err == nil && c.OnStartFiles != nil {
			c.bundle(s, v) // so that no other workload takes its settings along
		}
		f.addJobs(v, true)
		f.list = workerapi.Decide(f.list, r.Spec)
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
	isListed := r.Listed()
	if r.Spec = inv.Spec; isListed && r.Pid == w.Pid {
		s = cmp.Or(c.all[w.Name], s)
		c.all[w.Name], s.ports = s, nil
		for _, l := range inv.Listeners {
			s.ports = append(s.ports, l.Port)
		}
		v, err = c.refreshLocked(ctx, s, r)
	} else {
		r = records.Record{Spec: inv.Spec, Pid: w.Pid, Place: records.Place{Cgroup: w.Cgroup}}
		v, err = c.surveyLocked(ctx, s, r)
		for _, j := range v.follow {
			s.Jobs = append(s.Jobs, j.Job)
		}
	}
	if err != nil {
		return nil, nil, err
	}
	f, b := findings{host: inv.Host}, c.bundle(s, v)
	others := c.here.Store.Others(w.Name)
	f.addJobs(v, !isListed)
	if err := cmp.Or(c.tieByJobsLocked(ctx, &f, v, others), outlineUnit(ctx, inv, v, b)); err != nil {
		return nil, nil, err
	}
	if err := c.addAccounts(ctx, &b, r); err != nil {
		return nil, nil, err
	}
	b.Accounts = b.Accounts.Outline()
	inv.Packages, b.Packages = packagesOf(r, v, *inv)
	f.addSharedVolumes(records.Record{Spec: inv.Spec, Pid: w.Pid}, others)
	if b.isEmpty() {
		return f.list, nil, nil
	}
	inv.Jobs, b.Files = jobs.Names(b.Jobs), b.Files.Outline()
	for i, j := range b.Jobs {
		b.Jobs[i] = j.Outline()
	}
	inv.Attached, err = json.Marshal(b)
	return f.list, b.Files.Paths(), err
}

// outlineUnit tells a target where the workload's unit runs, if that comes along.
func outlineUnit(ctx context.Context, inv *workerapi.Inventory, v survey, b Bundle) error {
	if !b.HasUnit {
		return nil
	}
	offer, err := supervisor.Systemd(v.Unit).Offer(ctx)
	inv.UnitOutline = workerapi.UnitOutline{File: v.unitFile, Cgroup: offer.Cgroup, Requires: v.requires}
	return err
}

// keepOwn tells a user how to exempt a directory from being carried.
func keepOwn(spec workload.Spec, dir string) string {
	if spec.Traits().Sandboxed {
		dir += ":" + dir
	}
	return spec.UpdateWith("--volume " + workload.ShellWord(dir+":shared"))
}
