package main

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/cron"
)

const cronUsage = "repeat on a schedule: minute hour day month weekday [ZONE], such as '30 2 * * sat Europe/Paris' (default zone: UTC)"

// cronText formats a schedule with its zone.
func cronText(text string) string {
	if s, err := cron.Parse(text); err == nil {
		return s.String()
	}
	return text
}

// nextRun formats a plan's next start in the zone of its schedule, or else in the user's.
func nextRun(p api.Plan) string {
	if s, err := cron.Parse(p.Spec.Cron); err == nil && s.Zone != time.UTC {
		return momentIn(p.NextRun, s.Zone)
	}
	return moment(p.NextRun)
}

// nextTick formats a schedule's first tick after now.
func nextTick(text string, now time.Time) string {
	p := api.Plan{Spec: api.PlanSpec{Cron: text}}
	if s, err := cron.Parse(text); err == nil {
		p.NextRun, _ = s.Next(now) // the cluster has refused one that never comes
	}
	return nextRun(p)
}
