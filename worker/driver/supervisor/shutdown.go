package supervisor

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// A manager kills a program that does not stop in time. drover must not, because the program may have data that it could
// not save. So the stop is taken apart: BeginStop, a wait by the caller, and the manager's rest once the program has ended.

// Stopping is what a manager says of a service that is to stop.
type Stopping struct {
	Signal unix.Signal   // the signal that asks the program to stop
	Limit  time.Duration // the service's own stop timeout, 0 if it has none
	// Busy says that the manager is stopping the service, and has a timeout of its own. GaveUp says that the stop
	// has failed or timed out.
	Busy, GaveUp bool
	// Underway says that systemd is stopping the unit or has a job for it, and Down that the unit is inactive or failed.
	Underway, Down bool
	Rest           Rest

	bySignal  bool   // the manager would do nothing but send Signal to the main process
	result    string // systemd's Result=, "" for success
	exit      Exit   // of its main process
	failedCmd string // a command of its stop that has failed
}

// Rest is what a unit's KillMode= means for its processes other than the main one.
type Rest int

const (
	RestStays    Rest = iota // they outlive the unit
	RestIsTold               // they get the stop signal too, so each may have data to save
	RestIsKilled             // the main process answers for them, and they are killed once it has ended
)

// Stopping asks the service's manager how it stops the service, and how far a stop has come.
func (s Service) Stopping(ctx context.Context) (Stopping, error) {
	if s.Manager != systemdName {
		c, err := ManagerOf(s.Manager).Runner.Inspect(ctx, s.Name)
		return Stopping{Signal: c.StopSignal.Signal(), Limit: c.StopTimeout}, errs.Wrap(err, "ask for %s", s)
	}
	c, err := connect(ctx)
	if err != nil {
		return Stopping{}, err
	}
	defer c.Close()
	general, err := c.GetUnitPropertiesContext(ctx, s.Name)
	if err != nil {
		return Stopping{}, errs.Wrap(err, "ask for %s", s)
	}
	service, err := c.GetUnitTypePropertiesContext(ctx, s.Name, "Service")
	return stoppingOf(general, service), errs.Wrap(err, "ask for %s", s)
}

// stoppingOf reads a Stopping from a unit's properties (org.freedesktop.systemd1(5)).
func stoppingOf(general, service map[string]any) (st Stopping) {
	signal, _ := service["KillSignal"].(int32)
	st.Signal, st.exit = cmp.Or(unix.Signal(signal), unix.SIGTERM), exitOf(service)
	switch service["KillMode"] {
	case "control-group":
		st.Rest = RestIsTold
	case "mixed":
		st.Rest = RestIsKilled
	}
	if limit, _ := service["TimeoutStopUSec"].(uint64); limit < math.MaxInt64/1000 {
		st.Limit = time.Duration(limit) * time.Microsecond
	}
	var u unit
	u.inspectRun(general, service)
	st.Busy, st.GaveUp = u.state == "deactivating" && st.Limit != 0, u.state == "failed"
	st.Underway, st.Down = u.state == "deactivating" || u.hasJob, u.state == "inactive" || u.state == "failed"
	if result, _ := service["Result"].(string); result != "success" {
		st.result = result
	}
	stops, _ := service["ExecStop"].([][]any)
	after, _ := service["ExecStopPost"].([][]any)
	for _, command := range slices.Concat(after, stops) { // path, arguments, ignores errors, four times, pid, code, status
		if len(command) == 10 && command[2] == false && command[9] != int32(0) {
			st.failedCmd, _ = command[0].(string)
		}
	}
	main, _ := service["MainPID"].(uint32)
	watchdog, _ := service["WatchdogUSec"].(uint64)
	st.bySignal = len(stops) == 0 && main != 0 && service["SendSIGHUP"] == false && service["KillMode"] != "none" &&
		(watchdog == 0 || watchdog == math.MaxUint64)
	return st
}

// unclean says why a unit's stop was not clean, or returns "". left says that processes of it remain.
func (st Stopping) unclean(left bool) string {
	switch {
	case st.failedCmd != "":
		return "its stop command " + st.failedCmd + " has failed"
	case st.result == "timeout", left && st.Rest == RestIsTold:
		return "its stop has timed out"
	case st.result == "": // systemd has applied SuccessExitStatus=
		return ""
	case st.result != "exit-code" && st.result != "signal" && st.result != "core-dump":
		return st.result
	case st.exit.Ordinary(st.Signal):
		return ""
	}
	return st.exit.String()
}

// BeginStop asks a plain unit to stop. After DisarmCold or DisarmForStop nothing kills it. st is the result of s.Stopping,
// and processes is the number of the unit's processes.
func (s Service) BeginStop(ctx context.Context, st Stopping, processes int) error {
	if !st.bySignal || processes > 1 && st.Rest == RestIsTold {
		return s.OrderStop(ctx)
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	// Without a job, the unit stays active if its program refuses.
	return errs.Wrap(c.KillUnitWithTarget(ctx, s.Name, dbus.Main, int32(st.Signal)), "stop %s", s)
}

// FinishStop lets the manager complete the stop of a service whose root process has ended. It returns why the stop was
// not clean, or "". exit is the root's exit status, if the caller knows it, and left reports whether other processes
// remain.
func (s Service) FinishStop(ctx context.Context, exit Exit, left func() bool) (unclean string, err error) {
	if err := s.Stop(ctx); err != nil {
		return "", err
	}
	st, err := s.Stopping(ctx)
	if err != nil || s.Manager == systemdName {
		return st.unclean(left()), err
	}
	if !exit.Known {
		now, err := s.Now(ctx)
		if exit = now.Exit; err != nil || now.Up {
			return "", errors.Join(err, errs.New(errs.Unavailable, "%s has not noticed that its program has ended", s))
		}
	}
	if exit.Ordinary(st.Signal) {
		return "", nil
	}
	return exit.String(), nil
}
