package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

type (
	// Plans is a list of plans.
	Plans []api.Plan
	// Plan is one plan in full.
	Plan api.Plan
	// Drain is the moves that a drain makes.
	Drain api.DrainReport
)

// WriteText implements View.
func (v Plans) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "plans", "drover apply FILE and drover drain HOST make them")
		return
	}
	var rows [][]string
	for _, p := range v {
		next := nextRun(p)
		rows = append(rows, []string{p.Spec.Name, string(p.State), PlanProgress(p).states(), OrDash(Clock(p.Started)), OrDash(Clock(p.Ended)), OrDash(next)})
	}
	Table(w, "NAME STATE MOVES STARTED ENDED NEXT", rows)
}

// WriteText implements View.
func (v Plan) WriteText(w io.Writer) { v.write(w, nil) }

// write writes a plan, with the pauses of the finished migrations that are given.
func (v Plan) write(w io.Writer, finished map[migration.ID]api.Migration) {
	s := v.Spec
	Fact(w, "plan", s.Name)
	Fact(w, "state", string(v.State))
	Because(w, v.Reasons)
	Fact(w, "drains", strings.Join(s.Drained(), ", "))
	Fact(w, "asked by", v.By)
	if s.Drill != nil {
		Fact(w, "drills", drillText(*s.Drill))
		Fact(w, "asks", api.ProbesText(s.Drill.Probes...))
	} else {
		Fact(w, "limits", planLimits(s))
		Fact(w, "on failure", s.OnFailure)
	}
	if s.Split {
		Fact(w, "split", "it may part services that need each other")
	}
	Fact(w, "cron", CronText(s.Cron))
	if s.Deadline > 0 {
		Fact(w, "start within", Span(s.Deadline))
	}
	Fact(w, "started", Clock(v.Started))
	Fact(w, "ended", Clock(v.Ended))
	Fact(w, "next", nextRun(api.Plan(v)))
	if len(v.Items) > 0 {
		fmt.Fprintln(w)
		moves(w, v.Items, finished)
	}
	warnings(w, v.Warnings)
}

// CheckedPlan is a plan that is not recorded, with the obstacle to each move as its reason.
type CheckedPlan api.Plan

// WriteText implements View.
func (v CheckedPlan) WriteText(w io.Writer) {
	Fact(w, "plan", v.Spec.Name)
	Fact(w, "limits", planLimits(v.Spec))
	Fact(w, "on failure", v.Spec.OnFailure)
	Fact(w, "cron", CronText(v.Spec.Cron))
	Fact(w, "would begin", Moment(v.NextRun))
	var rows [][]string
	for i, why := range itemReasons(v.Items) {
		item := v.Items[i]
		if item.From != "" && len(item.Reasons) == 0 {
			why = "would move" + ifCold(item.Options.IsCold())
		}
		rows = append(rows, []string{item.Workload, OrDash(item.From), item.To, why})
	}
	fmt.Fprintln(w)
	Table(w, "SERVICE FROM TO RESULT", rows)
	warnings(w, v.Warnings)
	fmt.Fprintln(w, "nothing was changed")
}

func moves(w io.Writer, items []api.PlanResult, finished map[migration.ID]api.Migration) {
	head := "SERVICE FROM TO STATE MOVE"
	if len(finished) > 0 {
		head += " PAUSE"
	}
	var rows [][]string
	reasons := itemReasons(items)
	for i, item := range items {
		row := []string{item.Workload, OrDash(item.From), OrDash(item.To), item.State, OrDash(string(item.Migration))}
		if m := finished[item.Migration]; m.Blackout > 0 {
			row = append(row, Span(m.Blackout)+ifCold(m.Options.IsCold()))
		} else if len(finished) > 0 {
			row = append(row, "-")
		}
		rows = append(rows, append(row, reasons[i]))
	}
	Table(w, head+" REASON", rows)
}

// itemReasons returns each item's ItemReason. It does not repeat a long one, nor any advice.
func itemReasons(items []api.PlanResult) []string {
	const short = 80
	all := make([]string, len(items))
	firstWith, advised := map[string]string{}, map[string]bool{}
	for i, item := range items {
		if first, said := firstWith[item.Reason]; said && len(item.Reason) > short {
			all[i] = "as for " + first
			continue
		}
		firstWith[item.Reason] = item.Workload
		if len(item.Reasons) > 0 {
			command := item.Reasons[0].Command
			if advised[command] {
				item.Reasons = slices.Clone(item.Reasons)
				item.Reasons[0].Command = ""
			}
			advised[command] = true
		}
		all[i] = ItemReason(item)
	}
	return all
}

// ItemReason says why a move waits or was not made, and what helps.
func ItemReason(item api.PlanResult) string {
	if len(item.Reasons) == 0 {
		return item.Reason
	}
	why := item.Reasons[0]
	if why.Command == "" {
		return reasonText(why)
	}
	return reasonText(why) + "  → " + why.Command
}

// WriteText implements View.
func (v Drain) WriteText(w io.Writer) {
	Because(w, v.Reasons)
	LeftBehind(w, v.Unmanaged, v.Reasons)
	switch {
	case len(v.Items) > 0:
		moves(w, v.Items, nil)
	case len(v.Unmanaged) > 0:
		fmt.Fprintf(w, "there is no managed service to move off %s\n", v.Hosts())
	case len(v.Reasons) == 0:
		fmt.Fprintf(w, "nothing runs on %s\n", v.Hosts())
	}
	warnings(w, v.Warnings)
	if v.Forecast != nil {
		planForecast(w, *v.Forecast, v.Items)
	}
	if v.Plan != "" {
		fmt.Fprintf(w, "\nplan %s\ndrover watch %s\n", v.Plan, v.Plan)
	}
}

// Hosts lists the drained hosts.
func (v Drain) Hosts() string { return strings.Join(append([]string{v.Host}, v.Also...), ", ") }

func planLimits(s api.PlanSpec) string {
	if s.ByLinks {
		return "as many at once as keep the links busy"
	}
	return fmt.Sprintf("%d at once, %d from a host, %d to a host", s.Parallel, s.PerSource, s.PerTarget)
}

func planForecast(w io.Writer, f api.PlanForecast, items []api.PlanResult) {
	fmt.Fprintln(w)
	Fact(w, "moves", Plural(f.Moves, "service")+", "+BytesOf(f.Bytes))
	Fact(w, "takes", fmt.Sprintf("about %s, set by %s", Roughly(f.Takes), f.Bound))
	from := "as at its last move"
	if !f.PauseMeasured {
		i := slices.IndexFunc(items, func(item api.PlanResult) bool { return item.Workload == f.PauseOf })
		from = "its budget"
		if i >= 0 {
			from += fmt.Sprintf("; drover migrate %s --to %s --dry-run measures it", f.PauseOf, items[i].To)
		}
	}
	Fact(w, "pause", fmt.Sprintf("the longest is %s, of %s: %s", Span(f.Pause), f.PauseOf, from))
	if f.Assumed > 0 {
		Fact(w, "note", "no host has sent enough yet for its link to be measured: "+rateOf(float64(f.Assumed))+" is assumed")
	}
}
