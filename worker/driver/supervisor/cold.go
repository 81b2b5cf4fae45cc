package supervisor

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// disarmedCold is the drop-in that disarms a unit for a cold move, in which the program is stopped on the source and
// started anew on the target. Unlike with the drop-in of a live move (disarmed), the service keeps its own commands,
// and starts only while its startToken file in /run exists. So neither the stop nor the start needs a reload, and no
// boot starts the service. systemd does not kill a program that fails to stop, and remembers the failure.
const disarmedCold = coldMark + `: a start here would make a second copy.
# drover removes this file when the service is this host's again. By hand: drover rearm UNIT --host HOST, or, if
# drover is gone, remove the file and run systemctl daemon-reload.
[Unit]
ConditionPathExists=%s
FailureAction=none
SuccessAction=none
StartLimitAction=none
CollectMode=inactive
[Service]
Restart=no
RestartForceExitStatus=
SendSIGKILL=no
`

const coldMark = "# drover moves this service cold, or has moved it so"

func startToken(unit string) string { return filepath.Join("/run", "drover-"+unit+".may-start") }

// disarming returns the drop-in that disarms a unit, without its watchdogLine.
func (s systemd) disarming(unit string) string {
	if s.cold {
		return fmt.Sprintf(disarmedCold, startToken("%n"))
	}
	if s.stops {
		return withStopCommands(systemd{}.disarming(unit))
	}
	return fmt.Sprintf(disarmed, dropIn(unit)) + s.ifMonitor(monitorDisarmed)
}

// writeDisarming writes the drop-in that disarms a unit, unless it has one of the right kind. It reports whether it did.
func (s systemd) writeDisarming(unit string, watchdog uint64) (written bool, err error) {
	path := dropIn(unit)
	has, err := os.ReadFile(path)
	if failed := errs.Except(err, os.ErrNotExist); failed != nil {
		return false, failed
	}
	if err := os.RemoveAll(startToken(unit)); err != nil {
		return false, err
	}
	if err == nil && bytes.HasPrefix(has, []byte(coldMark)) == s.cold && bytes.HasPrefix(has, []byte(stopMark)) == s.stops {
		return false, nil
	}
	if saved := watchdogIn(has); saved != 0 {
		watchdog = saved
	}
	if err := writeDropIn(path, s.disarming(unit)+fmt.Sprintf(watchdogLine, watchdog)); err != nil {
		return false, errs.New(errs.Failed, "write %s: %w", path, err).WithNext("let the worker write below %s", units)
	}
	return true, nil
}

// DisarmCold is Disarm for a cold move: Stop still ends the service in its own way, and StartDisarmed can start it.
func (s Service) DisarmCold(ctx context.Context) error {
	if s.Manager != systemdName {
		return s.Disarm(ctx)
	}
	return errs.Wrap(systemd{cold: true}.Disarm(ctx, s.Name), "keep %s from being started again", s)
}

// StartDisarmed starts a service after DisarmCold. Neither its exit nor a boot starts it again. It need not wait until the
// service is up.
func (s Service) StartDisarmed(ctx context.Context) error {
	if s.Manager != systemdName {
		return errs.Wrap(ManagerOf(s.Manager).Runner.StartDisarmed(ctx, s.Name), "start %s", s)
	}
	if s.HasPin() { // the pin is from an earlier stay on this host, and a reboot may have removed its token
		if err := s.Pin(ctx); err != nil {
			return err
		}
	}
	if err := os.WriteFile(startToken(s.Name), nil, 0o644); err != nil { //nolint:gosec // it is empty
		return err
	}
	return s.Start(ctx)
}

// MayStopAndStart fails if stopping the service would leave its manager unable to start it again, or would stop others.
func (s Service) MayStopAndStart(ctx context.Context) error {
	refuse := func(what, next string) error { return errs.New(errs.Refused, "%s %s", s, what).WithNext("%s", next) }
	if s.Manager == systemdName {
		return withUnit(ctx, s.Name, func(_ *dbus.Conn, u unit) error {
			switch {
			case u.lacksFile():
				return refuse("is transient, masked or without a file, and could not be started again", "give it a file in "+units)
			case !u.active && (u.state != "deactivating" || u.main == 0): // a program may announce a stop, and then refuse it
				return refuse("does not run the service, and could not stop it", "see `systemctl status "+s.Name+"`")
			}
			return s.StopsAlone(ctx)
		})
	}
	c, err := ManagerOf(s.Manager).Runner.Inspect(ctx, s.Name)
	switch {
	case err != nil:
		return err
	case s.Unit != "":
		return refuse("belongs to "+s.Unit+", which removes it with its files when it stops", "move it live")
	case c.AutoRemove:
		return refuse("is removed with its files when it stops", "start it without --rm, or move it live")
	}
	return nil
}

// StopsAlone fails if systemd would pass a stop of the service on to other units that are active.
func (s Service) StopsAlone(ctx context.Context) error {
	if s.Manager != systemdName {
		return nil
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	others, err := dependents(ctx, c, s.Name, stopsOthers...)
	if err != nil || len(others) == 0 {
		return errs.Wrap(err, "ask what depends on %s", s)
	}
	return errs.New(errs.Refused, "stopping %s %w, and nothing would start that again", s, &DependentsError{others}).
		WithNext("move it live; or first move or stop what depends on it; or change those units to Wants=%s", s.Name)
}
