package jobs

import (
	"context"
	"slices"
	"strings"

	"drover/worker/driver/supervisor"
)

// IsName reports whether a name is that of a cron entry, or of a timer, socket or path unit.
func IsName(name string) bool { return strings.HasPrefix(name, "/") || isTrigger(name) }

// Ungated returns those of the names under which this host has a job that is on, and that no gate can switch off.
func Ungated(ctx context.Context, names []string) (found []string, err error) {
	if len(names) == 0 {
		return nil, nil
	}
	entries := cronEntries()
	err = withUnits(ctx, func(u supervisor.Units) error {
		for _, name := range names {
			isOn := slices.ContainsFunc(entries, func(l line) bool { return l.gatedBy == "" && l.job.Name() == name })
			if !strings.Contains(name, "/") {
				d, err := u.Describe(ctx, name)
				if err != nil {
					return err
				}
				isOn = (d.Active || d.Enabled) && Job{Unit: name}.LacksGate()
			}
			if isOn {
				found = append(found, name)
			}
		}
		return nil
	})
	return found, err
}
