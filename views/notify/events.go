package notify

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/views"
)

// Types of events.
const (
	ProblemRaised       = "problem.raised"
	ProblemResolved     = "problem.resolved"
	MigrationDone       = "migration.done"
	MigrationRolledBack = "migration.rolled-back"
	PlanDone            = "plan.done"
	PlanFailed          = "plan.failed"
	PlanCancelled       = "plan.cancelled"
	DrillPassed         = "drill.passed"
	DrillFailed         = "drill.failed"
	WorkloadRecovered   = "workload.recovered"
)

// Types lists the types of events.
var Types = []string{
	ProblemRaised, ProblemResolved, MigrationDone, MigrationRolledBack, PlanDone, PlanFailed, PlanCancelled,
	DrillPassed, DrillFailed, WorkloadRecovered,
}

// Event is something that happened in a cluster.
type Event struct {
	ID      string    `json:"id"` // the same in every attempt to deliver it
	Type    string    `json:"type"`
	Time    time.Time `json:"time"`
	Cluster string    `json:"cluster"`
	api.Subject
	Severity api.Severity `json:"severity"`
	Text     string       `json:"text"`
	Code     string       `json:"code,omitempty"`    // of its reason
	Command  string       `json:"command,omitempty"` // what helps
}

// TestEvent returns an event with which to try a receiver.
func TestEvent() Event {
	return Event{
		Type: "test", Time: time.Now(), Subject: api.Subject{Kind: api.KindCluster}, Severity: api.HealthOK,
		Text: "drover notify reaches you",
	}.in("")
}

// in returns the event with its cluster, and with an ID that follows from what happened and when.
func (e Event) in(cluster string) Event {
	e.Cluster, e.Time = cluster, e.Time.UTC()
	sum := sha256.Sum256(fmt.Appendln(nil, cluster, e.Type, e.Subject, e.Code, e.Severity, e.Time.UnixNano()))
	e.ID = fmt.Sprintf("%x", sum[:12])
	return e
}

// because adds the first of the reasons.
func (e Event) because(reasons []reason.Reason) Event {
	if len(reasons) > 0 {
		r := reasons[0]
		e.Code, e.Text, e.Command = r.Code, e.Text+": "+r.Text, r.Command
	}
	return e
}

const (
	// Unreachable is the code of the one problem that the notifier finds itself: it cannot read the cluster.
	Unreachable      = "cluster-unreachable"
	unreachableAfter = 30 * time.Second
)

// detector turns a series of snapshots into events. It does no I/O. Its exported fields outlive a restart.
type detector struct {
	Cluster string           `json:"cluster"`
	Seen    views.Seen       `json:"seen"` // endings; nil before the first snapshot
	Open    map[string]Event `json:"open"` // problems that were raised, by code and subject

	failingSince time.Time
}

// failed returns the events of a snapshot that could not be read.
func (d *detector) failed(err error, now time.Time) []Event {
	if d.failingSince.IsZero() {
		d.failingSince = now
	}
	if now.Sub(d.failingSince) < unreachableAfter {
		return nil
	}
	return d.raise(Unreachable, api.Problem{
		Subject: api.Subject{Kind: api.KindCluster, Name: d.Cluster}, Severity: api.HealthError,
		Reason: reason.Reason{Code: Unreachable, Text: "cannot read the cluster: " + err.Error(), Command: errs.NextOf(err)},
	}, now)
}

// next returns the events since the snapshot before. The first snapshot raises its problems and reports no endings.
func (d *detector) next(s views.Snapshot, now time.Time) (events []Event) {
	d.failingSince = time.Time{}
	if s.Cluster.Name != "" { // a coordinator that has just started may not know it yet
		d.Cluster = s.Cluster.Name
	}
	present := map[string]bool{}
	for _, c := range s.Health.Checks {
		for _, p := range c.Problems {
			key := c.Code + " " + p.Subject.String()
			present[key] = true
			if c.Muted == nil && !p.Repeats {
				events = append(events, d.raise(key, p, now)...)
			}
		}
	}
	if s.Cluster.Leader == "" {
		return events // without a leader, a missing problem may still exist
	}
	if !s.Health.Partial {
		events = append(events, d.resolve(present, now)...)
	}
	return append(events, d.newEndings(s, now)...)
}

// raise returns an event if the problem is new or has become worse.
func (d *detector) raise(key string, p api.Problem, now time.Time) []Event {
	if was, open := d.Open[key]; open && was.Severity.Rank() >= p.Severity.Rank() {
		return nil
	}
	if d.Open == nil {
		d.Open = map[string]Event{}
	}
	e := Event{Type: ProblemRaised, Time: now, Subject: p.Subject, Severity: p.Severity, Text: p.Kind.Word() + "/" + p.Name}
	d.Open[key] = e.because([]reason.Reason{p.Reason}).in(d.Cluster)
	return []Event{d.Open[key]}
}

func (d *detector) resolve(present map[string]bool, now time.Time) (events []Event) {
	for _, key := range slices.Sorted(maps.Keys(d.Open)) {
		if e := d.Open[key]; !present[key] {
			delete(d.Open, key)
			e.Type, e.Time, e.Severity, e.Command = ProblemResolved, now, api.HealthOK, ""
			e.Text = fmt.Sprintf("%s/%s: %s is resolved", e.Kind.Word(), e.Name, e.Code)
			events = append(events, e.in(d.Cluster))
		}
	}
	return events
}

func (d *detector) newEndings(s views.Snapshot, now time.Time) (events []Event) {
	first := d.Seen == nil
	if first {
		d.Seen = views.Seen{}
	}
	for _, e := range slices.Concat(moveEndings(s.Moves), planEndings(s.Plans), drillEndings(s.Drills), recoveries(s.Workloads)) {
		if d.Seen.Add(fmt.Sprint(e.Type, " ", e.Subject, " ", e.Time.UnixNano()), now) && !first {
			events = append(events, e.in(d.Cluster))
		}
	}
	d.Seen.Prune(now)
	slices.SortStableFunc(events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return events
}

func ending(typ string, kind api.Kind, name string, at time.Time, format string, args ...any) Event {
	e := Event{Type: typ, Time: at, Subject: api.Subject{Kind: kind, Name: name}, Text: fmt.Sprintf(format, args...)}
	if e.Severity = api.HealthOK; typ == MigrationRolledBack || strings.HasSuffix(typ, ".failed") {
		e.Severity = api.HealthWarning
	}
	return e
}

func moveEndings(moves []api.MoveRow) (events []Event) {
	for _, m := range moves {
		switch m.Phase {
		case migration.Done:
			events = append(events, ending(MigrationDone, api.KindMigration, string(m.ID), m.Ended,
				"%s moved from %s to %s with a pause of %s", m.Workload, m.Source, m.Target,
				m.Downtime.Measured.Round(time.Millisecond)).because(m.Reasons))
		case migration.RolledBack:
			events = append(events, ending(MigrationRolledBack, api.KindMigration, string(m.ID), m.Ended,
				"the move of %s from %s to %s was rolled back", m.Workload, m.Source, m.Target).because(m.Reasons))
		}
	}
	return events
}

func planEndings(plans []api.PlanRow) (events []Event) {
	for _, p := range plans {
		if typ := "plan." + string(p.State); !p.Ended.IsZero() && slices.Contains(Types, typ) {
			events = append(events, ending(typ, p.Kind, p.Name, p.Ended,
				"%s %s ended as %s, with %d of %d done", p.Kind, p.Name, p.State, p.Done, p.Items).because(p.Reasons))
		}
	}
	return events
}

func drillEndings(drills []api.Drill) (events []Event) {
	for _, d := range drills {
		for _, r := range d.Results {
			switch {
			case d.Ended.IsZero():
			case r.State == api.DrillPassed:
				events = append(events, ending(DrillPassed, api.KindWorkload, r.Workload, d.Ended, "%s passed its drill", r.Workload))
			case r.State == api.DrillFailed:
				e := ending(DrillFailed, api.KindWorkload, r.Workload, d.Ended, "%s failed its drill: %s", r.Workload, r.Error)
				e.Command = r.Next
				events = append(events, e)
			}
		}
	}
	return events
}

func recoveries(workloads []api.WorkloadRow) (events []Event) {
	for _, w := range workloads {
		// The record has a recovery before the host has restored the workload, which may still fail.
		if !w.Recovered.IsZero() && (w.State == workload.Running || w.State == workload.Stopped) {
			e := ending(WorkloadRecovered, api.KindWorkload, w.Name, w.Recovered,
				"%s was recovered from a restore point, and is on %s", w.Name, w.Host)
			if w.Afresh {
				e.Text, e.Severity = e.Text+"; it was started afresh on its files, without its memory", api.HealthWarning
			}
			events = append(events, e)
		}
	}
	return events
}
