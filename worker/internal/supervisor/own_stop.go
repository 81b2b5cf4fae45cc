package supervisor

import (
	"context"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// An operator's stop of a unit is left to systemd, with the unit's own commands, signals and timeout.

// stopMark begins the drop-in of a unit that systemd is stopping for drover.
const stopMark = "# drover is stopping this service, which keeps its stop commands until it has ended.\n"

// withStopCommands turns the drop-in that disarms a unit into one that leaves ExecStop= and ExecStopPost= alone.
func withStopCommands(dropIn string) string {
	return stopMark + strings.Replace(dropIn, "ExecStop=\nExecStopPost=\n", "", 1)
}

// IsPlainUnit reports whether the service is a unit of systemd, and no container.
func (s Service) IsPlainUnit() bool { return s.Manager == systemdName }

// DisarmForStop is Disarm for a plain unit that gets OrderStop next. Call Disarm once the stop is over.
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

// StopIsOver reports whether systemd has done all that it does after OrderStop.
func (s Service) StopIsOver(ctx context.Context) (over bool, err error) {
	err = withUnit(ctx, s.Name, func(_ *dbus.Conn, u unit) error {
		over = !u.hasJob && u.state != "deactivating"
		return nil
	})
	return over, errs.Wrap(err, "ask for %s", s)
}
