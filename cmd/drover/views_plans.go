package main

import (
	"fmt"
	"io"
	"strings"

	"drover/coordinator/api"
)

type (
	plansView []api.Plan
	planView  api.Plan
	drainView api.DrainReport
)

func (v plansView) text(w io.Writer) {
	if len(v) == 0 {
		none(w, "plans", "drover apply FILE and drover drain HOST make them")
		return
	}
	var rows [][]string
	for _, p := range v {
		next := nextRun(p)
		rows = append(rows, []string{p.Spec.Name, string(p.State), planProgress(p).states(), orDash(clock(p.Started)), orDash(clock(p.Ended)), orDash(next)})
	}
	table(w, "NAME STATE MOVES STARTED ENDED NEXT", rows)
}

func (v planView) text(w io.Writer) {
	s := v.Spec
	fact(w, "plan", s.Name)
	fact(w, "state", string(v.State))
	because(w, v.Reasons)
	fact(w, "drains", strings.Join(s.Drained(), ", "))
	fact(w, "asked by", v.By)
	if s.Drill != nil {
		fact(w, "drills", drillText(*s.Drill))
		fact(w, "asks", probesText(s.Drill.Probes))
	} else {
		fact(w, "limits", planLimits(s))
		fact(w, "on failure", s.OnFailure)
	}
	fact(w, "cron", cronText(s.Cron))
	if s.Deadline > 0 {
		fact(w, "deadline", span(s.Deadline))
	}
	fact(w, "started", clock(v.Started))
	fact(w, "ended", clock(v.Ended))
	fact(w, "next", nextRun(api.Plan(v)))
	if len(v.Items) > 0 {
		fmt.Fprintln(w)
		moves(w, v.Items)
	}
}

func moves(w io.Writer, items []api.PlanResult) {
	var rows [][]string
	for _, item := range items {
		rows = append(rows, []string{item.Workload, orDash(item.From), orDash(item.To), item.State, orDash(string(item.Migration)), itemReason(item)})
	}
	table(w, "WORKLOAD FROM TO STATE MIGRATION REASON", rows)
}

// itemReason says why a move waits or was not made, and what helps.
func itemReason(item api.PlanResult) string {
	if len(item.Reasons) == 0 {
		return item.Reason
	}
	why := item.Reasons[0]
	if why.Command == "" {
		return reasonText(why)
	}
	return reasonText(why) + "  → " + why.Command
}

func (v drainView) text(w io.Writer) {
	because(w, v.Reasons)
	switch {
	case len(v.Items) > 0:
		moves(w, v.Items)
	case len(v.Reasons) == 0:
		fmt.Fprintf(w, "nothing runs on %s\n", v.hosts())
	}
	if v.Forecast != nil {
		planForecast(w, *v.Forecast)
	}
	if v.Plan != "" {
		fmt.Fprintf(w, "\nplan %s\ndrover watch %s\n", v.Plan, v.Plan)
	}
}

func (v drainView) hosts() string { return strings.Join(append([]string{v.Host}, v.Also...), ", ") }

func planLimits(s api.PlanSpec) string {
	if s.ByLinks {
		return "as many at once as keep the links busy"
	}
	return fmt.Sprintf("%d at once, %d from a host, %d to a host", s.Parallel, s.PerSource, s.PerTarget)
}

func planForecast(w io.Writer, f api.PlanForecast) {
	fmt.Fprintln(w)
	fact(w, "moves", plural(f.Moves, "workload")+", "+bytesOf(f.Bytes))
	fact(w, "takes", fmt.Sprintf("about %s, set by %s", roughly(f.Takes), f.Bound))
	from := "as at its last move"
	if !f.PauseMeasured {
		from = fmt.Sprintf("its budget; drover migrate %s --to anywhere --dry-run measures it", f.PauseOf)
	}
	fact(w, "pause", fmt.Sprintf("the longest is %s, of %s: %s", span(f.Pause), f.PauseOf, from))
	if f.Assumed > 0 {
		fact(w, "note", "no move has measured a link yet: "+rateOf(float64(f.Assumed))+" is assumed")
	}
}
