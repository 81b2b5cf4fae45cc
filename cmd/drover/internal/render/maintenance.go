package render

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/schedule"
)

type (
	// Maintenances is a list of maintenances.
	Maintenances []api.Maintenance
	// Maintenance is one maintenance, under way or ended.
	Maintenance api.Maintenance
	// Waves is the dry run of a maintenance.
	Waves api.Maintenance
)

// WriteText implements View.
func (v Maintenances) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "maintenances", "drover maintain HOST --do COMMAND begins one")
		return
	}
	var rows [][]string
	for _, m := range v {
		rows = append(rows, []string{
			m.Spec.Name, string(m.State), Maintenance(m).done(), m.By, Clock(m.Created), OrDash(OneLine(m.Spec.Command)),
		})
	}
	Table(w, "NAME STATE DONE BY CREATED COMMAND", rows)
}

func (v Maintenance) done() string {
	n := 0
	for _, h := range v.Hosts {
		if h.Step == api.StepDone {
			n++
		}
	}
	return fmt.Sprintf("%d of %s", n, Plural(len(v.Hosts), "host"))
}

// WriteText implements View.
func (v Maintenance) WriteText(w io.Writer) {
	Fact(w, "maintenance", v.Spec.Name)
	Fact(w, "state", fmt.Sprintf("%s, %s done", v.State, v.done()))
	Because(w, v.Reasons)
	LeftBehind(w, v.Unmanaged, nil)
	maintenanceSpecFacts(w, v.Spec)
	Fact(w, "by", v.By)
	Fact(w, "created", Clock(v.Created))
	Fact(w, "ended", Clock(v.Ended))
	for _, h := range v.Hosts {
		if h.Unmanaged != "" {
			Fact(w, "unmanaged", "on "+h.Name+" at its command: "+h.Unmanaged)
		}
	}
	var rows [][]string
	for _, h := range v.Hosts {
		wave, took := "-", "-"
		if h.Wave > 0 {
			wave = strconv.Itoa(h.Wave)
		}
		if h.Took > 0 {
			took = Roughly(h.Took)
		}
		rows = append(rows, []string{h.Name, wave, string(h.Step), OrDash(Clock(h.Ordered)), took})
	}
	fmt.Fprintln(w)
	Table(w, "HOST WAVE STEP COMMAND TOOK", rows)
	patched(w, v.Hosts)
	ways(w, v.Moves)
	warnings(w, v.Warnings)
	staleness(w, v.Stale)
	v.leftToDo(w)
	for _, h := range v.Hosts {
		if h.Why.Code == "" {
			continue
		}
		if h.Step == api.StepFailed && v.State == api.PlanCancelled {
			h.Why.Command = "" // it cannot be resumed
		}
		fmt.Fprintln(w)
		Because(w, []reason.Reason{h.Why})
		Fact(w, "log", h.Command.Log)
		for line := range strings.Lines(h.Command.Output) {
			Fact(w, "output", strings.TrimRight(line, "\r\n"))
		}
	}
}

func maintenanceSpecFacts(w io.Writer, s api.MaintenanceSpec) {
	Fact(w, "command", s.Command)
	end := "rebooted"
	if s.NoReboot {
		end = "done"
	}
	Fact(w, "hosts", fmt.Sprintf("%d at a time, each to be %s within %s", s.AtOnce, end, Roughly(s.Timeout)))
	if s.Return {
		Fact(w, "services", "return to their hosts")
	}
	if s.RestartStale {
		Fact(w, "at the end", "services that map replaced files are restarted")
	}
	Fact(w, "window", s.Window)
}

func (v Maintenance) stage() string { return v.line() }
func (v Maintenance) line() string  { return strings.Join(v.block(), "; ") }

func (v Maintenance) block() []string {
	const most = 10
	head := fmt.Sprintf("%s %s: %s done", v.Spec.Name, v.State, v.done())
	for _, h := range v.Hosts {
		if h.Step != api.StepWaiting && h.Step != api.StepDone {
			head += fmt.Sprintf(", %s %s", h.Name, h.Step)
		}
	}
	lines := []string{head}
	for _, why := range v.Reasons[:min(len(v.Reasons), most)] {
		lines = append(lines, OneLine(why.Text))
	}
	return lines
}

// WriteText implements View.
func (v Waves) WriteText(w io.Writer) {
	maintenanceSpecFacts(w, v.Spec)
	if open, err := schedule.ParseWindow(v.Spec.Window); err == nil {
		opens, closes := open.Next(time.Now())
		Fact(w, "open", DayAndZone(opens)+" to "+DayAndZone(closes))
	}
	LeftBehind(w, v.Unmanaged, nil)
	waves := map[int][]string{}
	for _, h := range v.Hosts {
		waves[h.Wave] = append(waves[h.Wave], h.Name)
	}
	for n := 1; waves[n] != nil; n++ {
		Fact(w, "wave "+strconv.Itoa(n), strings.Join(waves[n], " "))
	}
	if v.Forecast != nil {
		v.forecast(w, len(waves))
		return
	}
	fmt.Fprintf(w, "nothing was done; drover drain --dry-run %s says whether the first wave's services can move\n",
		strings.Join(waves[1], " "))
}
