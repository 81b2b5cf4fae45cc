package supervisor

import (
	"bytes"
	"context"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// An operator's stop of a unit is left to systemd, with the unit's own commands, signals and timeout, but
// without its SIGKILL.

// stopMark begins the drop-in of a unit that systemd is stopping for drover.
const stopMark = "# drover is stopping this service, which keeps its stop commands until it has ended.\n"

// withStopCommands turns the drop-in that disarms a unit into one that leaves ExecStop= and ExecStopPost= alone, and
// kills nothing.
func withStopCommands(dropIn string) string {
	return stopMark + strings.Replace(dropIn, "ExecStop=\nExecStopPost=\n", "SendSIGKILL=no\n", 1)
}

// IsPlainUnit reports whether the service is a unit of systemd, and no container.
func (s Service) IsPlainUnit() bool { return s.Manager == systemdName }

// DisarmForStop is Disarm for a plain unit that gets BeginStop next. Call Disarm once the stop is over.
func (s Service) DisarmForStop(ctx context.Context) error {
	return errs.Wrap(systemd{stops: true}.Disarm(ctx, s.Name), "keep %s from being started again", s)
}

// OrderStop has systemd stop a plain unit, and does not wait. Units that require it keep running, because its next
// start would not bring them back.
func (s Service) OrderStop(ctx context.Context) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.StopUnitContext(ctx, s.Name, "ignore-requirements", nil)
	return errs.Wrap(err, "stop %s", s)
}

// IsDisarmedForStop reports whether DisarmForStop is in force.
func (s Service) IsDisarmedForStop() bool { return s.dropInBegins(stopMark) }

// IsDisarmedCold reports whether DisarmCold is in force for a plain unit.
func (s Service) IsDisarmedCold() bool { return s.dropInBegins(coldMark) }

func (s Service) dropInBegins(mark string) bool {
	if !s.IsPlainUnit() {
		return false
	}
	has, _ := os.ReadFile(dropIn(s.Name)) // a missing one is not in force
	return bytes.HasPrefix(has, []byte(mark))
}

// MayStartAgain fails if the manager could not start the service once it has ended.
func (s Service) MayStartAgain(ctx context.Context) error {
	if name := s.unit(); name != "" {
		return withUnit(ctx, name, func(c *dbus.Conn, u unit) error {
			refuses, err := c.GetUnitPropertyContext(ctx, name, "RefuseManualStart")
			switch {
			case err != nil:
				return errs.Wrap(err, "ask for %s", s)
			case u.lacksFile():
				return errs.New(errs.Refused, "%s is transient, masked or without a file, and could not be started again", name).
					WithNext("give it a file in %s", units)
			case !u.loaded, refuses.Value.Value() == true:
				return errs.New(errs.Refused, "systemd would refuse to start %s again", name).WithNext("see `systemctl cat %s`", name)
			}
			return nil
		})
	}
	c, err := ManagerOf(s.Manager).Runner.Inspect(ctx, s.Name)
	if err == nil && c.AutoRemove {
		return errs.New(errs.Refused, "%s is removed with its files when it stops", s).
			WithNext("create it so that it stays; or use `%s restart`, which kills it if it does not end in time", s.Manager)
	}
	return err
}

// lacksFile reports whether systemd forgets a unit, or cannot start it, once it has stopped.
func (u unit) lacksFile() bool {
	return !u.known || u.masked || strings.HasPrefix(u.file, "/run/systemd/transient/")
}
