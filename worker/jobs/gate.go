package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/driver/supervisor"
	"drover/worker/host/mounts"
)

// Gate switches the jobs of the workload with that name. Its methods are idempotent.
type Gate string

// token returns the file that exists while a workload's gate is open. A soft reboot removes it too.
func token(workload string) string { return "/run/drover-" + workload + ".jobs.this-boot" }

const gateDropIn = `# This is a job of workload %s, and runs only on the host that owns the workload.
# If drover is gone, remove this file and run systemctl daemon-reload.
[Unit]
ConditionPathExists=%s
`

func dropInOf(unit string) string { return "/etc/systemd/system/" + unit + ".d/zz-drover-job.conf" }

// IsOpen reports whether the jobs behind the gate may start.
func (g Gate) IsOpen() bool { return exists(token(string(g))) }

// SetOpen opens or closes the gate. A unit notices that only when it is started.
func (g Gate) SetOpen(open bool) error {
	if !open {
		return errs.Except(os.Remove(token(string(g))), os.ErrNotExist)
	}
	if supervisor.Booted() {
		if err := supervisor.ExpireTokensAtBoot(); err != nil {
			return err
		}
	}
	return os.WriteFile(token(string(g)), nil, 0o644)
}

// Shut closes the gate and stops the timers, sockets and paths behind it, for a process that does not know the jobs. The
// worker starts them again when it opens the gate.
func (g Gate) Shut(ctx context.Context) error {
	err := g.SetOpen(false)
	files, _ := filepath.Glob(dropInOf("*")) // the pattern is valid
	for _, file := range files {
		j := Job{Unit: strings.TrimSuffix(path.Base(path.Dir(file)), ".d")}
		if has, _ := os.ReadFile(file); strings.Contains(string(has), token(string(g))) && !j.RunsProject() {
			err = errors.Join(err, j.StopUnit(ctx))
		}
	}
	return errors.Join(err, g.SetOpen(false)) // the worker may have opened it before a unit was stopped
}

// Put puts jobs behind the gate, and reports whether it has given one to a unit.
func (g Gate) Put(ctx context.Context, all []Job) (changed bool, err error) {
	want := fmt.Sprintf(gateDropIn, g, token(string(g)))
	for _, j := range all {
		if j.Unit == "" {
			err = errors.Join(err, editCrontab(j.File, func(c *crontab) { c.setGate(j, string(g)) }))
		} else if has, _ := os.ReadFile(dropInOf(j.Unit)); !j.StartsWorkload && string(has) != want {
			failed := writeDropIn(dropInOf(j.Unit), want)
			changed, err = changed || failed == nil, errors.Join(err, failed)
		}
	}
	if changed { // also after another job's failure, because the next call finds this one written
		err = errors.Join(err, withUnits(ctx, func(u supervisor.Units) error { return u.Reload(ctx) }))
	}
	return changed, err
}

// LacksGate reports whether this host's next boot would start a job, because its files have no gate.
func (j Job) LacksGate() bool {
	switch {
	case j.Unwritten || j.StartsWorkload:
		return false
	case j.Unit != "":
		return !exists(dropInOf(j.Unit))
	}
	text, err := os.ReadFile(j.File)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return slices.ContainsFunc(parseCrontab(j.File, string(text)).lines, func(l line) bool { return l.job.Is(j) && l.gatedBy == "" })
}

// CheckGate fails if a job lacks a gate, and its files are read-only or immutable.
func (j Job) CheckGate() error {
	if !j.LacksGate() {
		return nil
	}
	file := dropInOf(j.Unit)
	if j.Unit == "" {
		file = mounts.Resolve(j.File)
	}
	dir := path.Dir(file)
	if !exists(dir) { // a unit's first drop-in makes it
		dir = path.Dir(dir)
	}
	for _, name := range []string{dir, file} {
		if err := errs.Except(unix.Access(name, unix.W_OK), os.ErrNotExist); err != nil {
			return &os.PathError{Op: "write", Path: name, Err: err}
		}
	}
	return nil
}

// Entries returns the cron entries behind the gate in the files of the jobs, as they read now.
func (g Gate) Entries(all []Job) (entries []Candidate) {
	seen := map[string]bool{}
	for _, j := range all {
		if j.Unit != "" || seen[j.File] {
			continue
		}
		seen[j.File] = true
		text, _ := os.ReadFile(j.File) // Put and Ungate report a file that cannot be read
		for _, l := range parseCrontab(j.File, string(text)).lines {
			if l.gatedBy == string(g) {
				entries = append(entries, Candidate{Job: l.job, GatedBy: l.gatedBy})
			}
		}
	}
	return entries
}

// Ungate takes jobs from behind their gate, so that their files are as their user wrote them.
func Ungate(ctx context.Context, all []Job) (err error) {
	changed := false
	for _, j := range all {
		if j.Unit == "" {
			err = errors.Join(err, editCrontab(j.File, func(c *crontab) { c.setGate(j, "") }))
		} else if exists(dropInOf(j.Unit)) {
			changed, err = true, errors.Join(err, removeDropIn(dropInOf(j.Unit)))
		}
	}
	if changed && err == nil {
		err = withUnits(ctx, func(u supervisor.Units) error { return u.Reload(ctx) })
	}
	return err
}

// Add writes a cron entry that has come from another host, behind the gate. A unit's files are start files.
func (g Gate) Add(j Job) error {
	if err := j.CheckHost(); err != nil || j.Unit != "" {
		return err
	}
	return g.addEntry(j)
}

func (g Gate) addEntry(j Job) error {
	var closed os.FileMode
	if !j.Public { // its command and variables may hold secrets
		closed = 0o077
	}
	return editClosing(j.File, closed, func(c *crontab) { c.add(j); c.setGate(j, string(g)) })
}

// Retire switches a job off without a gate: it disables a unit, and turns a cron entry into a comment.
func Retire(ctx context.Context, j Job) error {
	if j.Unit == "" {
		return editCrontab(j.File, func(c *crontab) { c.retire(j) })
	}
	return withUnits(ctx, func(u supervisor.Units) error {
		d, err := u.Describe(ctx, j.Unit)
		if j.RunsProject() {
			err = cmp.Or(err, j.showInactive(ctx, u))
		} else if d.Active {
			err = u.SetActive(ctx, j.Unit, false)
		}
		if d.Enabled && err == nil {
			err = u.SetEnabled(ctx, j.Unit, false)
		}
		if err != nil {
			return err
		}
		return cmp.Or(j.stopWaiting(ctx, u), Ungate(ctx, []Job{j}))
	})
}

// StopUnit stops a job's unit if it has a gate, and notes when it has last elapsed. A service that it has started goes on.
func (j *Job) StopUnit(ctx context.Context) error {
	if j.Unit == "" || j.StartsWorkload {
		return nil
	}
	return withUnits(ctx, func(u supervisor.Units) error {
		if j.RunsProject() {
			return j.showInactive(ctx, u)
		}
		before, err := u.Describe(ctx, j.Unit)
		if err != nil || !before.Active {
			return err
		}
		if err := u.SetActive(ctx, j.Unit, false); err != nil {
			return err
		}
		after, err := u.Describe(ctx, j.Unit) // it may have elapsed in between, or have been unloaded since
		for _, d := range []supervisor.Definition{before, after} {
			if d.CalendarOnly && d.Last.After(j.Last) {
				j.Last = d.Last
			}
		}
		return err
	})
}

// StartUnit starts a job's unit, and enables it if it was enabled.
func (j Job) StartUnit(ctx context.Context) error {
	return withUnits(ctx, func(u supervisor.Units) error {
		d, err := u.Describe(ctx, j.Unit)
		if err == nil && d.File == "" {
			err = errs.New(errs.NotFound, "systemd has no unit %s here, or it is masked", j.Unit)
		}
		if err == nil && j.Enabled && !d.Enabled {
			err = u.SetEnabled(ctx, j.Unit, true)
		}
		switch {
		case err == nil && j.RunsProject():
			return j.showActive(ctx, u, d)
		case err != nil || d.Active:
			return err
		case j.StartsWorkload && path.Ext(j.Unit) == ".socket": // the service may have the socket; see sockets.go
			return nil
		case j.Last.IsZero() || j.StartsWorkload:
			return u.SetActive(ctx, j.Unit, true)
		}
		return j.startTimer(ctx, u)
	})
}

// IsOn reports whether a job has been switched on, and systemd keeps its unit as StartUnit and Wait have left it.
func (j Job) IsOn(ctx context.Context) (isOn bool, err error) {
	if j.Off || j.Unit == "" || j.RunsProject() || j.Waits() || j.isOwnSocket() && j.StartsWorkload && !j.Active {
		return !j.Off, nil
	}
	err = withUnits(ctx, func(u supervisor.Units) error {
		d, err := u.Describe(ctx, j.Unit)
		isOn = d.Active
		return err
	})
	return isOn, err
}

// startTimer starts a calendar timer that goes on from j.Last. systemd reads that time from a stamp file, and makes up for
// a missed run, if the timer is persistent (systemd.timer(5)). After a move every timer is so for its start.
func (j Job) startTimer(ctx context.Context, u supervisor.Units) (err error) {
	stamp := "/var/lib/systemd/timers/stamp-" + j.Unit
	if info, absent := os.Stat(stamp); absent != nil || info.ModTime().Before(j.Last) {
		if err := cmp.Or(os.MkdirAll(path.Dir(stamp), 0o755), os.WriteFile(stamp, nil, 0o644), os.Chtimes(stamp, time.Time{}, j.Last)); err != nil {
			return err
		}
	}
	if !j.Paused.IsZero() {
		persistent := "/run/systemd/system/" + j.Unit + ".d/zz-drover-missed.conf"
		defer func() { err = cmp.Or(err, removeDropIn(persistent), u.Reload(ctx)) }()
		if err := cmp.Or(writeDropIn(persistent, "[Timer]\nPersistent=true\n"), u.Reload(ctx)); err != nil {
			return err
		}
	}
	return u.SetActive(ctx, j.Unit, true)
}

func writeDropIn(file, text string) error {
	if err := os.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return cmp.Or(durable.ReplaceShared(file, []byte(text), 0o644), durable.Sync(path.Dir(path.Dir(file))))
}

func removeDropIn(file string) error {
	defer os.Remove(path.Dir(file)) // unless it has others
	return errs.Except(os.Remove(file), os.ErrNotExist)
}

func withUnits(ctx context.Context, f func(supervisor.Units) error) error {
	u, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer u.Close()
	return f(u)
}
