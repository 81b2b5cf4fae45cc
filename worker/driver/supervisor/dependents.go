package supervisor

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Properties of a unit that list the units to which systemd passes its stop on, and those from which it gets one.
var (
	stopsOthers = []string{"RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo"}
	stoppedBy   = []string{"Requires", "Requisite", "BindsTo", "PartOf", "StopPropagatedFrom"}
)

// related returns the units that the named properties list. general holds all of a unit's properties.
func related(general map[string]any, properties ...string) (names []string) {
	for _, p := range properties {
		some, _ := general[p].([]string)
		names = append(names, some...)
	}
	return names
}

// isUp reports whether a unit is active, or about to be. general holds the unit's properties.
func isUp(general map[string]any) bool {
	return general["ActiveState"] != "inactive" && general["ActiveState"] != "failed" && general["ActiveState"] != "deactivating"
}

// dependents returns the active units that would stop with a unit, directly or through others. first are the properties
// by which they depend on the unit itself. Targets are left out, and so are the sockets and timers that start it.
func dependents(ctx context.Context, c *dbus.Conn, name string, first ...string) (found []string, err error) {
	own, err := c.GetUnitPropertiesContext(ctx, name)
	if err != nil {
		return nil, err
	}
	seen := append(related(own, "TriggeredBy"), name)
	for next := related(own, first...); len(next) > 0; next = next[1:] {
		other := next[0]
		if slices.Contains(seen, other) {
			continue
		}
		seen = append(seen, other)
		general, err := c.GetUnitPropertiesContext(ctx, other)
		if err != nil {
			return nil, err
		}
		if !isUp(general) {
			continue
		}
		if next = append(next, related(general, stopsOthers...)...); !strings.HasSuffix(other, ".target") {
			found = append(found, other)
		}
	}
	slices.Sort(found)
	return found, nil
}

// BoundUnits returns the active units that systemd stops whenever the service ends, whatever has ended it.
func (s Service) BoundUnits(ctx context.Context) ([]string, error) {
	if s.unit() == "" {
		return nil, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return dependents(ctx, c, s.unit(), "BoundBy", "PropagatesStopTo")
}

// StoppedWith returns a unit whose stop systemd has passed on to the service, or "". ended is when the service's tree
// ended.
func (s Service) StoppedWith(ctx context.Context, ended time.Time) (name string) {
	if s.unit() == "" {
		return ""
	}
	c, err := connect(ctx)
	if err != nil {
		return ""
	}
	defer c.Close()
	own, _ := c.GetUnitPropertiesContext(ctx, s.unit()) // without an answer, none is known
	for _, other := range related(own, stoppedBy...) {
		if slices.Contains(related(own, "TriggeredBy"), other) { // people stop a service together with its socket
			continue
		}
		general, _ := c.GetUnitPropertiesContext(ctx, other)
		d := dependency{general: general, needed: slices.Contains(related(own, "Requires", "Requisite", "BindsTo"), other)}
		if strings.HasSuffix(other, ".service") {
			if kind, err := c.GetServicePropertyContext(ctx, other, "Type"); err == nil {
				d.daemon = kind.Value.Value() != "oneshot"
			}
		}
		if d.passedStopOn(ended) {
			return other
		}
	}
	return ""
}

// dependency is a unit whose stop also stops a service.
type dependency struct {
	general map[string]any // its properties
	needed  bool           // the service does not start without it
	daemon  bool           // it is a service that stays running
}

// stopsWithin is how long before a service's end a dependency may have gone down, and still count as its cause.
const stopsWithin = 2 * time.Minute

// passedStopOn reports whether the dependency has taken down a service that ended at that time.
func (d dependency) passedStopOn(ended time.Time) bool {
	if !d.needed && !d.daemon { // such as postgresql.service, which exists so that people can stop its parts
		return false
	}
	job, _ := d.general["Job"].([]any) // id, path
	down, _ := d.general["InactiveEnterTimestamp"].(uint64)
	left, _ := d.general["ActiveExitTimestamp"].(uint64)
	switch state := d.general["ActiveState"]; {
	case state == "deactivating", state == "active" && len(job) > 0 && job[0] != uint32(0):
		return true
	case state != "inactive" && state != "failed":
		return false
	case left == 0: // it was never active, or systemd has unloaded it and lost its timestamps
		skipped, _ := d.general["ConditionTimestamp"].(uint64)
		return d.needed && d.daemon && down == 0 && skipped == 0
	}
	return time.UnixMicro(int64(down)).After(ended.Add(-stopsWithin)) //nolint:gosec // a time of this era
}
