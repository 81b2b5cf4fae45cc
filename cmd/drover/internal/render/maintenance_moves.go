package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

// ways writes what a maintenance does, or has done, with each workload.
func ways(w io.Writer, all []api.MaintenanceMove) {
	if len(all) == 0 {
		return
	}
	head, predicted := "SERVICE FROM TO WAY PAUSE", all[0].Wave > 0
	if predicted {
		head = "WAVE " + head
	}
	var rows [][]string
	for _, m := range all {
		pause := "-"
		if m.Pause > 0 {
			pause = map[bool]string{false: "~"}[m.Measured] + Span(m.Pause)
		}
		row := []string{m.Workload, m.From, OrDash(m.To), string(m.Way), pause}
		if predicted {
			row = slices.Insert(row, 0, strconv.Itoa(m.Wave))
		}
		rows = append(rows, row)
	}
	fmt.Fprintln(w)
	Table(w, head, rows)
}

// forecast writes the plan of a dry run with so many waves.
func (v Waves) forecast(w io.Writer, waves int) {
	f := v.Forecast
	ways(w, f.Moves)
	warnings(w, v.Warnings)
	fmt.Fprintln(w)
	stops, advice := 0, ""
	var held []string
	for _, m := range f.Moves {
		if m.Way == api.WayNone && stops == 0 {
			stops = m.Wave
		}
		if m.Why.Code == reason.StaysWithOthers {
			held, advice = append(held, m.Workload), cmp.Or(advice, m.Why.Command)
		} else if m.Why.Code != "" && m.Way != api.WayStays {
			Fact(w, "obstacle", fmt.Sprintf("%s on %s: %s", m.Workload, m.From, strings.TrimSuffix(OneLine(m.Why.Text)+"  → "+m.Why.Command, "  → ")))
		}
	}
	if len(held) > 0 {
		Fact(w, "held back", strings.TrimSuffix(some(held, 20)+", by those obstacles  → "+advice, "  → "))
	}
	if slices.ContainsFunc(f.Moves, func(m api.MaintenanceMove) bool { return m.Pause > 0 && !m.Measured }) {
		Fact(w, "note", "~ marks a budget or a guess; the other pauses are those of the last moves")
	}
	if f.Waves < waves {
		Fact(w, "note", fmt.Sprintf("the services of the %d later waves were not looked at", waves-f.Waves))
	}
	from := map[bool]string{true: "as the last time", false: "a guess"}[f.HostMeasured]
	Fact(w, "takes", fmt.Sprintf("about %s, with %s for each wave's command (%s)", Roughly(f.Takes), Roughly(f.HostTakes), from))
	if stops > 0 {
		Fact(w, "ends", fmt.Sprintf("in wave %d, unless its obstacles are removed", stops))
	} else {
		Fact(w, "ends", "about "+DayAndZone(f.Ends.Local()))
	}
	fmt.Fprintln(w, "nothing was done")
}

// patched writes the packages that the hosts' commands have changed, once for all hosts with the same change.
func patched(w io.Writer, hosts []api.MaintainedHost) {
	on := map[string][]string{}
	var changes []string
	for _, h := range hosts {
		lines := slices.Collect(strings.Lines(h.Command.Patched))
		if more := h.Command.Packages - len(lines); more > 0 {
			lines = append(lines, fmt.Sprintf("(%d more)", more))
		}
		for _, line := range lines {
			if on[line] = append(on[line], h.Name); len(on[line]) == 1 {
				changes = append(changes, line)
			}
		}
	}
	var rows [][]string
	for _, line := range changes {
		row := strings.Fields(OneLine(line))
		if len(row) != 3 {
			row = []string{OneLine(line), "", ""}
		}
		rows = append(rows, append(row, some(on[line], 5)))
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		Table(w, "PACKAGE FROM TO HOSTS", rows)
	}
}

// leftToDo names the hosts that a maintenance has ended without.
func (v Maintenance) leftToDo(w io.Writer) {
	var hosts []string
	for _, h := range v.Hosts {
		if h.Step != api.StepDone {
			hosts = append(hosts, h.Name)
		}
	}
	if !v.Ended.IsZero() && len(hosts) > 0 {
		fmt.Fprintln(w)
		Fact(w, "left to do", some(hosts, 20))
	}
}
