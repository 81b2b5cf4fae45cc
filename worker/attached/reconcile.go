package attached

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/jobs"
	"drover/worker/records"
)

const (
	// surveyEvery is how often a protected workload is searched for new jobs, which need a gate before the next boot.
	surveyEvery = time.Minute
	// reportAfter is how long a failure lasts before it is a problem. systemd does not answer while it restarts.
	reportAfter = 2 * host.DriftEvery
	stepTimeout = 30 * time.Second
)

// Reconcile brings the start files and jobs in line with the records, and returns the problems that remain.
func (c *Controller) Reconcile(ctx context.Context) (problems []reason.Reason) {
	c.mu.Lock()
	names := slices.Sorted(maps.Keys(c.all))
	c.mu.Unlock()
	for _, name := range names {
		_ = c.change(name, func(s *state) error { // a state that is not saved is saved with its next change
			err := c.reconcileLocked(ctx, s)
			if s.failsSince = cmp.Or(s.failsSince, time.Now()); err == nil {
				s.failsSince = time.Time{}
			} else if time.Since(s.failsSince) >= reportAfter {
				problems = append(problems, host.Unrepaired("the jobs and start files of service "+name, c.withOmittedLocked(s, err)))
			}
			problems = append(problems, c.differencesLocked(s)...)
			if s.saved == nil && !s.isRestoring && c.here.Store.Get(name).State == records.Gone {
				delete(c.all, name)
			}
			return nil
		})
	}
	return problems
}

// mayRunJobs reports whether the jobs of r's workload are to be on.
func mayRunJobs(s *state, r records.Record, boot string) bool {
	switch {
	case s.Arrival != nil, r.Role == migration.Source && r.Migration == s.PausedBy:
		return false
	case r.State == records.Gone:
		return s.HandedBack
	case r.Alive():
		return r.State != workload.Fenced && !r.IsAbandoned() && r.Boot == boot && !freezer.Lapsed(r.Place.Cgroup)
	}
	return r.Armed(boot) && r.Stopping != records.Relinquished
}

func (c *Controller) reconcileLocked(ctx context.Context, s *state) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	r := c.here.Store.Get(s.name)
	c.addEditedLocked(s)
	if err := c.concludeLocked(ctx, s, r); err != nil {
		return err
	}
	if r.State == workload.Starting {
		return nil
	}
	if !mayRunJobs(s, r, c.boot) {
		return c.switchOffLocked(ctx, s, r)
	}
	if s.Protected = s.Protected && r.Listed(); s.Protected && r.State == workload.Running && time.Now().After(s.nextSurvey) {
		if _, err := c.refreshLocked(ctx, s, r); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.switchOnLocked(ctx, s), c.startSocketsLocked(ctx, s, r)); err != nil {
		return err
	}
	if r.State == records.Gone && !s.Gated {
		*s = state{name: s.name, saved: s.saved}
	}
	return nil
}

// startSocketsLocked starts the socket units that have waited for the end of a tree that came from another host.
func (c *Controller) startSocketsLocked(ctx context.Context, s *state, r records.Record) (err error) {
	if !r.HasEnded() && r.Pid == s.socketsWaitFor {
		return nil
	}
	for _, j := range s.Jobs {
		if !j.Off && j.Waits() {
			err = errors.Join(err, j.EndWait(ctx, r.Alive()))
		}
	}
	if err == nil {
		s.socketsWaitFor = r.Pid
	}
	return err
}

// addEditedLocked adds to s's jobs the cron entries that a user has edited behind their gate, which would else keep it.
func (c *Controller) addEditedLocked(s *state) {
	if !s.Gated {
		return
	}
	for _, j := range jobs.Gate(s.name).Entries(s.Jobs) {
		if !slices.ContainsFunc(s.Jobs, j.Is) && c.otherOwnerLocked(s, j) == "" {
			s.Jobs = append(s.Jobs, j.Job)
		}
	}
}

// switchOffLocked closes the gate of s's jobs, and puts it back where it was removed. The units that start the workload
// itself have no gate, and are retired once it belongs to another host.
func (c *Controller) switchOffLocked(ctx context.Context, s *state, r records.Record) error {
	if len(s.Jobs) == 0 {
		return nil
	}
	hasLeft := r.State == records.Gone
	isElsewhere := hasLeft || r.Stopping == records.Relinquished
	gate := jobs.Gate(s.name)
	for i := range s.Jobs {
		if s.unitsStopped, s.Jobs[i].Off = s.unitsStopped && s.Jobs[i].Off, true; hasLeft {
			s.Jobs[i].Paused = time.Time{} // its new host makes up for what is missed
		}
	}
	s.Gated, s.Protected = true, s.Protected && !hasLeft
	err := errors.Join(c.saveLocked(s), gate.SetOpen(false)) // a full disk must not keep them on
	wasRemoved, failed := gate.Put(ctx, s.Jobs)
	for i, j := range s.Jobs {
		if wasRemoved || !s.unitsStopped {
			failed = errors.Join(failed, s.Jobs[i].StopUnit(ctx))
		}
		if j.StartsWorkload && isElsewhere && !s.unitsRetired {
			failed = errors.Join(failed, jobs.Retire(ctx, j))
		}
	}
	s.unitsStopped, s.unitsRetired = failed == nil, failed == nil && isElsewhere
	return errors.Join(err, failed)
}

// switchOnLocked lets s's jobs run. It removes their gate, unless the workload is protected.
func (c *Controller) switchOnLocked(ctx context.Context, s *state) (err error) {
	gate, now := jobs.Gate(s.name), time.Now()
	switch {
	case !s.Gated && (!s.Protected || len(s.Jobs) == 0):
		return nil
	case !s.Gated:
		if err := gate.SetOpen(true); err != nil {
			return err
		}
		s.Gated = true
	case !jobs.CanSwitch(s.Jobs, now):
		if s.Protected && gate.IsOpen() { // Ungate may have run; an open gate switches nothing, but stops the next boot
			_, err = gate.Put(ctx, s.Jobs)
		}
		return err
	case !gate.IsOpen(): // also after a boot
		for i := range s.Jobs {
			s.Jobs[i].Off = true
		}
	}
	if err = c.saveLocked(s); !gate.IsOpen() {
		if failed := gate.SetOpen(true); failed != nil {
			return failed
		}
	}
	s.unitsRetired = false
	for _, units := range []bool{false, true} { // cron entries first, because systemd is slow
		for i, j := range s.Jobs {
			if j.Off && (j.Unit != "") == units {
				err = errors.Join(err, c.startLocked(ctx, s, &s.Jobs[i], now))
			}
		}
	}
	if s.Protected && len(s.Jobs) > 0 || err != nil || slices.ContainsFunc(s.Jobs, func(j jobs.Job) bool { return j.Off }) {
		_, failed := gate.Put(ctx, s.Jobs)
		return cmp.Or(err, failed)
	}
	if err := jobs.Ungate(ctx, s.Jobs); err != nil || !jobs.CanSwitch(s.Jobs, time.Now()) { // cron may still have a gated line
		return err
	}
	s.Gated = false
	return gate.SetOpen(false)
}

// startLocked switches one job on, whose gate is open since now.
func (c *Controller) startLocked(ctx context.Context, s *state, j *jobs.Job, now time.Time) (err error) {
	if r := c.here.Store.Get(s.name); j.RunsProject() && r.HasEnded() { // it may yet have to create the containers
		return nil
	}
	if j.Unwritten {
		err = jobs.Gate(s.name).Add(*j)
	}
	if err == nil && j.Project != "" { // it may have the gate of another member
		_, err = jobs.Gate(s.name).Put(ctx, []jobs.Job{*j})
	}
	if err == nil && j.Unit != "" {
		err = cmp.Or(j.StartUnit(ctx), j.Wait(ctx))
	}
	if err != nil {
		return errs.New(errs.Failed, "%w", err).WithNext("%s", cmp.Or(errs.NextOf(err), "drover prepare HOST installs what it needs"))
	}
	missed := j.WasMissed(now)
	if j.Off, j.Unwritten, j.Paused = false, false, (time.Time{}); !missed {
		return nil
	}
	c.log.Info("a job was due during a move, and runs now", "workload", s.name, "job", j.Name())
	if err = cmp.Or(c.saveLocked(s), j.RunMissed(ctx)); err != nil { // saved first, so that no crash repeats it
		c.log.Error("a job's missed run has failed", "workload", s.name, "error", err)
	}
	return err
}

// changeAndReconcile leaves any failure to Reconcile, which tries again and reports it.
func (c *Controller) changeAndReconcile(ctx context.Context, name string, f func(*state)) {
	_ = c.change(name, func(s *state) error { f(s); return c.reconcileLocked(ctx, s) })
}

// HandBack calls forget, which ends drover's care for a workload, and leaves the workload's jobs to this host.
func (c *Controller) HandBack(ctx context.Context, name string, forget func() error) error {
	if c == nil {
		return forget()
	}
	if r := c.here.Store.Get(name); !r.Listed() || r.State == workload.Fenced || r.Stopping == records.Relinquished {
		return forget()
	}
	c.changeAndReconcile(ctx, name, func(s *state) { s.HandedBack = true })
	err := forget()
	c.changeAndReconcile(ctx, name, func(s *state) { s.HandedBack = c.here.Store.Get(name).State == records.Gone })
	return err
}

// Rearmed gives this host the jobs of a workload that has left, because its unit is put back into use.
func (c *Controller) Rearmed(ctx context.Context, name string) {
	c.changeAndReconcile(ctx, name, func(s *state) { s.HandedBack = true })
}

// JobsOff names those jobs and socket units of a workload that should be on by now, and are not.
func (c *Controller) JobsOff(ctx context.Context, name string) (off []string, err error) {
	if c == nil {
		return nil, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.all[name]
	if s == nil || !jobs.CanSwitch(s.Jobs, time.Now()) { // they wait until cron has passed a job's time
		return nil, nil
	}
	for _, j := range s.Jobs {
		isOn, err := j.IsOn(ctx)
		if err != nil {
			return nil, err
		}
		if !isOn {
			off = append(off, j.Name())
		}
	}
	return off, nil
}
