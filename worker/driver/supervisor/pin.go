package supervisor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"drover/worker/driver/container/manager"
)

// pinned is a drop-in that lets a unit start only while a file in /run exists. A reboot removes that file.
const pinned = `# drover keeps restore points of this service. If this host goes down, the service may be recovered on another one,
# so after a boot it starts here only when the cluster has confirmed that. drover start WORKLOAD asks for it.
# If drover is gone, remove this file and run systemctl daemon-reload.
[Unit]
ConditionPathExists=%s
`

func pinDropIn(unit string) string {
	return filepath.Join(units, unit+".d", "zz-drover-protected.conf")
}
func pinToken(unit string) string { return filepath.Join("/run", "drover-"+unit+".this-boot") }

// Pin implements Manager.
func (systemd) Pin(ctx context.Context, unit string) error {
	if err := os.WriteFile(pinToken(unit), nil, 0o644); err != nil {
		return err
	}
	if _, err := os.Lstat(pinDropIn(unit)); err == nil {
		return nil
	}
	if err := writeDropIn(pinDropIn(unit), fmt.Sprintf(pinned, pinToken("%n"))); err != nil {
		return err
	}
	return reloadPin(ctx, unit, true)
}

// Unpin implements Manager.
func (systemd) Unpin(ctx context.Context, unit string) error {
	if err := removeDropIn(pinDropIn(unit)); err != nil {
		return err
	}
	if err := reloadPin(ctx, unit, false); err != nil {
		return err
	}
	return os.RemoveAll(pinToken(unit))
}

// reloadPin reloads systemd's units, unless it already knows the unit's pinned state.
func reloadPin(ctx context.Context, unit string, is bool) error {
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, unit)
	if err != nil || slices.Contains(u.dropIns, pinDropIn(unit)) == is {
		return err
	}
	return c.ReloadContext(ctx)
}

// HasPin reports whether Pin has taken effect, and Unpin has not.
func (s Service) HasPin() bool {
	if s.unit() == "" {
		return manager.HasPin(s.Name)
	}
	return exists(pinDropIn(s.unit()))
}

// HasDropIn reports whether the service's unit is disarmed. It is false for a container that has no unit.
func (s Service) HasDropIn() bool { return s.unit() != "" && exists(dropIn(s.unit())) }

// EndBoot keeps a pinned service from being started from now on, as if the host had booted.
func (s Service) EndBoot() error { return os.RemoveAll(pinToken(cmp.Or(s.unit(), s.Name))) }

// Pin calls Manager.Pin for the service.
func (s Service) Pin(ctx context.Context) error {
	return s.call("keep the next boot from starting %s", func(m Manager) error { return m.Pin(ctx, s.Name) })
}

// Unpin calls Manager.Unpin for the service.
func (s Service) Unpin(ctx context.Context) error {
	return s.call("let boots start %s again", func(m Manager) error { return m.Unpin(ctx, s.Name) })
}
