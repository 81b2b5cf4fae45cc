package render

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/schedule"
)

// CronText formats a schedule with its zone.
func CronText(text string) string {
	if s, err := schedule.ParseCron(text); err == nil {
		return s.String()
	}
	return text
}

// nextRun formats a plan's next start in the zone of its schedule, or else in the user's.
func nextRun(p api.Plan) string {
	if s, err := schedule.ParseCron(p.Spec.Cron); err == nil && s.Zone != time.UTC {
		return momentIn(p.NextRun, s.Zone)
	}
	return Moment(p.NextRun)
}

// NextTick formats a schedule's first tick after now.
func NextTick(text string, now time.Time) string {
	p := api.Plan{Spec: api.PlanSpec{Cron: text}}
	if s, err := schedule.ParseCron(text); err == nil {
		p.NextRun, _ = s.Next(now) // the cluster has refused one that never comes
	}
	return nextRun(p)
}

// Moment formats a future time in the user's zone, and also in UTC if that differs.
func Moment(t time.Time) string { return momentIn(t, time.Local) }

// momentIn is moment for any zone.
func momentIn(t time.Time, zone *time.Location) string {
	if t.IsZero() {
		return ""
	}
	local := t.In(zone)
	said := local.Format("2006-01-02 15:04:05 MST")
	if _, offset := local.Zone(); offset != 0 {
		said += t.UTC().Format(" (15:04:05 UTC)")
		if t.UTC().Day() != local.Day() {
			said = local.Format("2006-01-02 15:04:05 MST") + t.UTC().Format(" (2006-01-02 15:04:05 UTC)")
		}
	}
	return said
}

// DayAndZone formats a scheduled time in the user's time zone.
func DayAndZone(t time.Time) string { return t.Local().Format("Mon 2006-01-02 15:04:05 MST") }
