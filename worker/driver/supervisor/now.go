package supervisor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	unitfile "github.com/coreos/go-systemd/v22/unit"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/tree/cgroup"
)

// Now is what a manager says of a service at one moment.
type Now struct {
	State
	Up     bool   // its start is complete
	Main   int    // its main process, 0 if it has none or that is unknown
	Cgroup string // below the mount point; it has processes whenever the service runs; "" if that is unknown
	// Coming says that a start is under way or scheduled. Settling says that the manager has not decided about a
	// restart yet.
	Coming, Settling bool
	// Ending says that a container's tree has ended, and its manager has not freed its addresses and ports yet.
	Ending bool
	// Ordered says that the service's last main process was ended on request, as by `systemctl stop`. Automatic says
	// that the restart policy started the present main process.
	Ordered, Automatic bool
	Failure            string    // why its last run has failed, in the manager's word, or ""
	Began              time.Time // the time of the service's last start
	Boots              bool      // a boot starts it
}

// Now returns the service's present state, as its manager reports it.
func (s Service) Now(ctx context.Context) (now Now, err error) {
	if unit := s.unit(); unit != "" {
		now, err = unitNow(ctx, unit)
	} else {
		now, err = containerNow(ctx, s)
	}
	return now, errs.Wrap(err, "ask for %s", s)
}

// unit returns the unit of systemd that starts the service, "" if none does.
func (s Service) unit() string {
	if s.Manager == systemdName {
		return s.Name
	}
	return s.Unit
}

// errJobEnded says that a unit's job ended between reading the unit's state and listing the jobs. The old state without
// the job would make a unit that has just started look as if nothing were starting it.
var errJobEnded = errors.New("its state keeps changing")

func unitNow(ctx context.Context, name string) (now Now, err error) {
	const tries = 10
	for range tries {
		if now, err = readNow(ctx, name); !errors.Is(err, errJobEnded) {
			break
		}
	}
	return now, err
}

func readNow(ctx context.Context, name string) (now Now, err error) {
	err = withUnit(ctx, name, func(c *dbus.Conn, u unit) error {
		u.forgetCancelledRun(name)
		job := ""
		if u.hasJob {
			jobs, err := c.ListJobsContext(ctx)
			if err != nil {
				return err
			}
			i := slices.IndexFunc(jobs, func(j dbus.JobStatus) bool { return j.Unit == u.name })
			if i < 0 {
				return errJobEnded
			}
			job = jobs[i].JobType
		}
		now = Now{
			State: State{Restart: u.restart, Wanted: u.refused, Exit: u.exit}, Up: u.active && !u.remains, Main: u.main, Began: u.began, Boots: u.boots(ctx, c),
			Coming:    u.state == "activating" || job == "start" || strings.HasSuffix(job, "restart"),
			Settling:  u.state == "deactivating" && job == "",
			Ordered:   job != "" && job != "start" || u.leftFirst && (u.result == "success" || u.exit.Code == 128+int(unix.SIGTERM)),
			Automatic: u.restarts > 0,
		}
		if u.slice != "" {
			now.Cgroup = filepath.Join(slicePath(u.slice), u.name)
		}
		if u.result != "success" {
			now.Failure = u.result
		}
		return nil
	})
	return now, err
}

func containerNow(ctx context.Context, s Service) (Now, error) {
	c, err := ManagerOf(s.Manager).Runner.Inspect(ctx, s.Name)
	if err != nil && errs.KindOf(err) == errs.NotFound {
		return Now{}, nil
	}
	now := Now{
		State: State{Restart: c.Restart}, Up: c.Pid != 0, Main: c.Pid, Ordered: c.StoppedByUser, Boots: containerBoots(c),
		Automatic: c.Restarts > 0, Coming: c.Restarting, Settling: c.Pid == 0 && time.Since(c.Finished) < restartsWithin, Ending: c.Ending,
	}
	const bySignal = 128
	switch {
	case err != nil || now.Up || c.ExitCode < 0: // a negative code means that podman does not know it
	case c.ExitCode > bySignal && c.ExitCode <= bySignal+64:
		now.Exit = Exit{Known: true, Signal: c.ExitCode - bySignal}
	default:
		now.Exit = Exit{Known: true, Code: c.ExitCode}
	}
	if c.OutOfMemory && !now.Up {
		now.Failure = "oom-kill"
	}
	return now, err
}

// containerBoots reports whether a container's restart policy starts it at boot, or would if it were not disarmed.
func containerBoots(c manager.Container) bool {
	policy := ""
	if dir := cmp.Or(c.Home, c.Bundle); dir != "" {
		policy, _ = manager.ReadNote(dir, manager.PolicyNote) // without one, the manager has the policy
	}
	return c.Restart == "always" || policy == "always" || policy == "unless-stopped"
}

// restartsWithin is how long after its end a manager may still restart a container.
const restartsWithin = 10 * time.Second

// ShuttingDown reports whether systemd is taking this host down.
func ShuttingDown(ctx context.Context) bool {
	if !Booted() {
		return false
	}
	c, err := connect(ctx)
	if err != nil {
		return false
	}
	defer c.Close()
	state, err := c.SystemStateContext(ctx)
	return err == nil && state.Value.Value() == "stopping"
}

// ContainerIn returns the id of the container that runs in a unit's cgroup, "" if none does.
func ContainerIn(group string) string {
	all, _ := filepath.Glob(filepath.Join(globEscaper.Replace(group), "*"))
	for _, dir := range all {
		if id := manager.IDIn(filepath.Base(dir)); id != "" && cgroup.Group(dir).Populated() {
			return id
		}
	}
	return ""
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// Enable makes this host's boots start a unit, as `systemctl add-wants multi-user.target` does, unless they do so
// already. The unit also gets its aliases. `systemctl disable` undoes both.
func (s Service) Enable(ctx context.Context) error {
	if s.Manager != systemdName { // for a container, the restart policy or its unit's file decides
		return nil
	}
	err := withUnit(ctx, s.Name, func(c *dbus.Conn, u unit) error {
		if u.file == "" || u.boots(ctx, c) {
			return nil
		}
		err := writeLink(u.file, filepath.Join(units, "multi-user.target.wants", u.name))
		for _, alias := range aliasesIn(u.file) {
			if other, _ := inspectUnit(ctx, c, alias); other.file == "" { // else the name is another unit's here
				err = errors.Join(err, writeLink(u.file, filepath.Join(units, alias)))
			}
		}
		return errors.Join(err, c.ReloadContext(ctx))
	})
	return errs.Wrap(err, "have boots start %s", s)
}

// aliasesIn returns the other names that a unit's file asks for, except those of a template.
func aliasesIn(file string) (names []string) {
	text, _ := os.ReadFile(file) // systemd has just read it
	options, _ := unitfile.DeserializeOptions(bytes.NewReader(text))
	for _, o := range options {
		if o.Section == "Install" && o.Name == "Alias" {
			names = append(names, strings.Fields(o.Value)...)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.ContainsAny(name, "/@%") || filepath.Ext(name) != ".service" })
}

// Blocked returns the time since which drover has kept the service's unit from starting on this host, on behalf of any
// workload, and the directories that systemd makes for the unit. Both are zero if the unit can be started.
func (s Service) Blocked(ctx context.Context) (since time.Time, dirs []string, err error) {
	name := s.unit()
	if name == "" {
		return since, nil, nil
	}
	if since = writtenAt(dropIn(name)); since.IsZero() && !exists(pinToken(name)) {
		since = writtenAt(pinDropIn(name))
	}
	if !since.IsZero() {
		err = withUnit(ctx, name, func(_ *dbus.Conn, u unit) error { dirs = u.dirs; return nil })
	}
	return since, dirs, err
}

// withUnit calls f with what systemd says of a unit.
func withUnit(ctx context.Context, name string, f func(*dbus.Conn, unit) error) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, name)
	if err != nil {
		return err
	}
	return f(c, u)
}
