package web

import (
	"fmt"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// percent returns a part of a whole as an SVG length. Charts in percent fit any width without scaling their text.
func percent[N ~int | ~int64 | ~float64](part, whole N) string {
	if whole <= 0 {
		return "0%"
	}
	return fmt.Sprintf("%.2f%%", 100*min(1, max(0, float64(part)/float64(whole))))
}

// phaseBar is one phase on a migration's time line.
type phaseBar struct {
	api.Transition
	Meaning  string
	Tone     string
	Took     time.Duration
	X, Width string
}

// phaseBars lays out the phases that a migration has been in, and lists those still ahead of it.
func phaseBars(m api.Migration, now time.Time) (bars []phaseBar) {
	if len(m.Transitions) == 0 {
		return nil
	}
	begin, end := m.Transitions[0].Time, m.Transitions[len(m.Transitions)-1].Time
	if !m.Phase.Final() && now.After(end) {
		end = now
	}
	whole := end.Sub(begin)
	least := whole / 200 // so that the shortest phase can be seen
	for i, t := range m.Transitions {
		until := end
		if i+1 < len(m.Transitions) {
			until = m.Transitions[i+1].Time
		}
		b := phaseBar{Transition: t, Took: max(0, until.Sub(t.Time))}
		b.Meaning, b.Tone = describePhase(t.Phase)
		b.X, b.Width = percent(min(t.Time.Sub(begin), whole-least), whole), percent(max(b.Took, least), whole)
		bars = append(bars, b)
	}
	at := m.Phase
	for _, step := range migration.Table { // it lists the way to success first, in order
		if step.From == at {
			at = step.To
			meaning, _ := describePhase(at)
			bars = append(bars, phaseBar{Transition: api.Transition{Phase: at}, Meaning: meaning})
		}
	}
	return bars
}

func describePhase(p migration.Phase) (meaning, tone string) {
	switch p {
	case migration.Admitted:
		return "both hosts prepare", "busy"
	case migration.Copying:
		return "rounds, while it runs", "busy"
	case migration.Frozen:
		return "final dump and restore", "warn" // the next two phases are usually recorded with the verdict
	case migration.Staged:
		return "the target has everything", "warn"
	case migration.Held:
		return "waits for the verdict", "warn"
	case migration.Committed:
		return "the target owns it", "warn"
	case migration.Released:
		return "on the target, in probation", "ok"
	case migration.Done:
		return "the move is confirmed", "ok"
	case migration.RolledBack:
		return "the source has it as before", "bad"
	}
	return "both hosts undo the move", "bad"
}

// pauseStep is a part of a move's pause.
type pauseStep struct {
	Name, Note, Tone string
	Took             time.Duration
	X, Width         string
}

// pauseSteps lays out where a pause went, or returns nil if no host has said so. It omits steps below a millisecond.
func pauseSteps(m api.Migration) (steps []pauseStep) {
	whole, rest := m.Downtime.Measured, "transfer, verdict and release"
	add := func(host, tone string, all []workerapi.PauseStep) {
		if len(all) == 0 {
			rest += ", and all on " + host
		}
		for _, s := range all {
			if s.Took < time.Millisecond {
				continue
			}
			step := pauseStep{s.Name, "on " + host, tone, s.Took, "0", percent(max(s.Took, whole/200), whole)}
			switch {
			case s.Concurrent:
				step.Note += ", during the dump"
			case s.Name == workerapi.OtherMembers:
				step.Note += ", waiting for the rest of its set"
			}
			steps = append(steps, step)
		}
	}
	add(m.Source, "busy", m.Pause.Source)
	add(m.Target, "ok", m.Pause.Target)
	if len(steps) == 0 || whole == 0 {
		return nil
	}
	return append(steps, pauseStep{"other", rest, "idle", m.Pause.Rest(whole), "0", percent(m.Pause.Rest(whole), whole)})
}

// roundBar is one round of copying.
type roundBar struct {
	Name, Tone  string
	Bytes, Wire int64
	Took        time.Duration
	Width       string
}

// roundBars lays out the finished rounds, and the one under way.
func roundBars(m api.Migration) (bars []roundBar) {
	p := m.Progress
	pages, wire, finished := p.PagesSent, p.WireBytes, 0
	for _, r := range p.Rounds {
		b := roundBar{Name: fmt.Sprint(r.N), Tone: "busy", Bytes: api.Sent(r.PagesSent, r.WireBytes), Wire: int64(r.WireBytes), Took: r.Took}
		if r.Final {
			b.Name, b.Tone = "final", "warn"
		}
		pages, wire, finished = pages-min(pages, r.PagesSent), wire-min(wire, r.WireBytes), r.N
		bars = append(bars, b)
	}
	var most int64
	if m.Phase == migration.Copying && p.Round > finished {
		bars = append(bars, roundBar{Name: fmt.Sprint(p.Round, ", so far"), Tone: "busy", Bytes: api.Sent(pages, wire), Wire: int64(wire)})
		most = api.Sent(pages+p.PagesLeft, 0)
	}
	for _, b := range bars {
		most = max(most, b.Bytes)
	}
	for i := range bars {
		bars[i].Width = percent(max(bars[i].Bytes, most/200), most)
	}
	return bars[max(0, len(bars)-pageRows):]
}

// pauseChart has a bar for each completed move, the oldest first.
type pauseChart struct {
	Top, Half time.Duration
	Width     string // of a bar
	Bars      []pauseBar
}

type pauseBar struct {
	api.MoveRow
	X, Y, Height, PredictedY string
}

// pauses returns the chart of moves that come newest first, or nil if fewer than two are done.
func pauses(moves []api.MoveRow) *pauseChart {
	var c pauseChart
	for _, m := range slices.Backward(moves) {
		if m.Phase == migration.Done && m.Downtime.Measured > 0 {
			c.Bars = append(c.Bars, pauseBar{MoveRow: m})
			c.Top = max(c.Top, m.Downtime.Measured, m.Downtime.Predicted)
		}
	}
	if len(c.Bars) < 2 {
		return nil
	}
	step := 10 * time.Millisecond
	for c.Top/step >= 10 {
		step *= 10
	}
	c.Top = c.Top.Truncate(step) + step
	slots := float64(max(len(c.Bars), 24))
	c.Half, c.Width = c.Top/2, percent(.7, slots)
	for i := range c.Bars {
		b := &c.Bars[i]
		b.X, b.Height = percent(float64(i)+.15, slots), percent(b.Downtime.Measured, c.Top)
		b.Y, b.PredictedY = percent(c.Top-b.Downtime.Measured, c.Top), percent(c.Top-b.Downtime.Predicted, c.Top)
	}
	return &c
}

// segment is a part of a stacked bar.
type segment struct{ Tone, X, Width string }

func planSegments(p api.PlanRow) []segment {
	return []segment{
		{"ok", "0", percent(p.Done, p.Items)},
		{"bad", percent(p.Done, p.Items), percent(p.Failed, p.Items)},
		{"busy", percent(p.Done+p.Failed, p.Items), percent(p.Moving, p.Items)},
	}
}

func memorySegments(h api.HostRow) []segment {
	return []segment{{"busy", "0", percent(h.MemoryTotal-h.MemoryFree, h.MemoryTotal)}}
}
