package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/reason"
	"drover/internal/window"
)

type (
	maintenancesView []api.Maintenance
	maintenanceView  api.Maintenance
	wavesView        api.Maintenance // of a dry run
)

func (v maintenancesView) text(w io.Writer) {
	if len(v) == 0 {
		none(w, "maintenances", "drover maintain HOST --do COMMAND begins one")
		return
	}
	var rows [][]string
	for _, m := range v {
		rows = append(rows, []string{
			m.Spec.Name, string(m.State), maintenanceView(m).done(), m.By, clock(m.Created), orDash(oneLine(m.Spec.Command)),
		})
	}
	table(w, "NAME STATE DONE BY CREATED COMMAND", rows)
}

func (v maintenanceView) done() string {
	n := 0
	for _, h := range v.Hosts {
		if h.Step == api.StepDone {
			n++
		}
	}
	return fmt.Sprintf("%d of %s", n, plural(len(v.Hosts), "host"))
}

func (v maintenanceView) text(w io.Writer) {
	fact(w, "maintenance", v.Spec.Name)
	fact(w, "state", fmt.Sprintf("%s, %s done", v.State, v.done()))
	because(w, v.Reasons)
	maintenanceSpecFacts(w, v.Spec)
	fact(w, "by", v.By)
	fact(w, "created", clock(v.Created))
	fact(w, "ended", clock(v.Ended))
	var rows [][]string
	for _, h := range v.Hosts {
		wave, took := "-", "-"
		if h.Wave > 0 {
			wave = strconv.Itoa(h.Wave)
		}
		if h.Took > 0 {
			took = roughly(h.Took)
		}
		rows = append(rows, []string{h.Name, wave, string(h.Step), orDash(clock(h.Ordered)), took})
	}
	fmt.Fprintln(w)
	table(w, "HOST WAVE STEP COMMAND TOOK", rows)
	for _, h := range v.Hosts {
		if h.Why.Code == "" {
			continue
		}
		if h.Step == api.StepFailed && v.State == api.PlanCancelled {
			h.Why.Command = "" // it cannot be resumed
		}
		fmt.Fprintln(w)
		because(w, []reason.Reason{h.Why})
		fact(w, "log", h.Command.Log)
		for line := range strings.Lines(h.Command.Output) {
			fact(w, "output", strings.TrimRight(line, "\r\n"))
		}
	}
}

func maintenanceSpecFacts(w io.Writer, s api.MaintenanceSpec) {
	fact(w, "command", s.Command)
	end := "rebooted"
	if s.NoReboot {
		end = "done"
	}
	fact(w, "hosts", fmt.Sprintf("%d at a time, each to be %s within %s", s.AtOnce, end, roughly(s.Timeout)))
	if s.Return {
		fact(w, "workloads", "return to their hosts")
	}
	fact(w, "window", s.Window)
}

func (v maintenanceView) stage() string { return v.line() }
func (v maintenanceView) line() string  { return strings.Join(v.block(), "; ") }

func (v maintenanceView) block() []string {
	const most = 10
	head := fmt.Sprintf("%s %s: %s done", v.Spec.Name, v.State, v.done())
	for _, h := range v.Hosts {
		if h.Step != api.StepWaiting && h.Step != api.StepDone {
			head += fmt.Sprintf(", %s %s", h.Name, h.Step)
		}
	}
	lines := []string{head}
	for _, why := range v.Reasons[:min(len(v.Reasons), most)] {
		lines = append(lines, oneLine(why.Text))
	}
	return lines
}

func (v wavesView) text(w io.Writer) {
	maintenanceSpecFacts(w, v.Spec)
	if open, err := window.Parse(v.Spec.Window); err == nil {
		opens, closes := open.Next(time.Now())
		fact(w, "open", dayAndZone(opens)+" to "+dayAndZone(closes))
	}
	waves := map[int][]string{}
	for _, h := range v.Hosts {
		waves[h.Wave] = append(waves[h.Wave], h.Name)
	}
	for n := 1; waves[n] != nil; n++ {
		fact(w, "wave "+strconv.Itoa(n), strings.Join(waves[n], " "))
	}
	fmt.Fprintf(w, "nothing was done; drover drain --dry-run %s says whether the first wave's workloads can move\n",
		strings.Join(waves[1], " "))
}
