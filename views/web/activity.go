package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/model/workload"
)

// event is a row of the activity, which reads "Who Text On After".
type event struct {
	deed
	ID        string
	Time      time.Time
	Who       string // "" if it has just happened
	On, After string
	Tone      string
}

// withAudit asks for all of the audit trail that the record keeps.
func withAudit(p *page) { p.Query.Audit, p.Query.Ends, p.Query.Rows = true, true, 1000 }

func readActivity(_ context.Context, _ api.Calls, p *page) (any, error) {
	all := events(p.Overview)
	rows := window(p, all)
	p.Every = 1 + (len(p.Hosts)+len(p.Workloads)+len(p.Moves))/1000 // the other lists come as long
	return list[event]{len(all), rows}, nil
}

// events returns what people did, how trees ended, and the last boot of each host, the newest first.
func events(o api.Overview) (all []event) {
	deeds := deeds()
	for _, e := range slices.CompactFunc(slices.Clone(o.Audit), func(a, b api.AuditEntry) bool {
		return a.What == "drill-put" && b.What == a.What && b.On == a.On // a drill is recorded at its start and its end
	}) {
		if e.What == "workload-started" { // it confirms the entry before
			continue
		}
		row := event{deed: deeds[e.What], ID: fmt.Sprint(e.Index), Time: e.Time, Who: "drover", On: e.On}
		if strings.HasPrefix(e.By, pki.RoleOperator+":") {
			row.Who = who(e.By)
		}
		switch {
		case e.End != nil && (e.End.Cause != workload.StoppedBy || row.Who == "drover"):
			row.Who, row.Text, row.After = "", "", e.End.String()
			if e.What == "workload-restarted" {
				row.After += ", and runs again"
			}
			if e.End.Failed() || e.End.Cause == workload.HostDown {
				row.Tone = "bad"
			}
		case e.What == "workload-restarted" && row.Who == "drover":
			row.Who, row.Text, row.After = "", "", "runs again"
		case row.Text == "":
			row.Text = strings.ReplaceAll(e.What, "-", " ")
		}
		all = append(all, row)
	}
	for _, h := range o.Hosts {
		if !h.Booted.IsZero() {
			all = append(all, event{deed: deed{"host", api.KindHost}, ID: "boot-" + h.Name, Time: h.Booted, On: h.Name, After: "booted"})
		}
	}
	slices.SortStableFunc(all, func(a, b event) int { return b.Time.Compare(a.Time) })
	return all
}

// deed puts a type of audit entry into words. Kind is set if the entry's subject has a page.
type deed struct {
	Text string
	Kind api.Kind
}

func deeds() map[string]deed {
	return map[string]deed{
		"admit":              {"began move", api.KindMigration},
		"step":               {"aborted move", api.KindMigration}, // the only step that a person proposes
		"bandwidth":          {"limited move", api.KindMigration},
		"resolve":            {"resolved move", api.KindMigration},
		"host-cordon":        {"changed the cordon of", api.KindHost},
		"host-bandwidth":     {"limited host", api.KindHost},
		"host-remove":        {"removed host", ""},
		"member-remove":      {"removed coordinator", ""},
		"workload-add":       {"started or adopted", api.KindWorkload},
		"workload-raise":     {"asked to start or restore", api.KindWorkload},
		"workload-return":    {"could not start or restore", api.KindWorkload},
		"workload-restarted": {"restarted", api.KindWorkload},
		"workload-update":    {"changed", api.KindWorkload},
		"workload-exec":      {"ran", ""},
		"workload-copy":      {"copied", ""},
		"workload-exited":    {"stopped", api.KindWorkload},
		"workload-protect":   {"changed the protection of", api.KindWorkload},
		"workload-recover":   {"recovered", api.KindWorkload},
		"workload-remove":    {"removed service", ""},
		"plan-put":           {"made plan", api.KindPlan},
		"plan-state":         {"steered plan", api.KindPlan},
		"plan-limit":         {"limited the fleet's moves to", ""},
		"maintenance-put":    {"began maintenance", ""},
		"maintenance-step":   {"steered maintenance", ""},
		"drill-put":          {"ran drill", ""},
		"host-shutdown":      {"shut down", api.KindHost},
		"network-add":        {"added network", ""},
		"network-remove":     {"removed network", ""},
		"unmanaged-set":      {"changed which unmanaged services may go down", ""},
		"group-set":          {"changed group", ""},
		"mute-end":           {"unmuted", ""},
		"mute-set":           {"muted", ""},
		"label":              {"labelled", ""},
		"token-new":          {"made a token for a", ""},
		"operator-set":       {"changed the access of", ""},
	}
}
