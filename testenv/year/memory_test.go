package year

import (
	"slices"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
	"drover/testenv/internal/fixture"
	"drover/testenv/year/script"
)

// noteWipes adds the trees that an operator's command may end.
func (w *world) noteWipes(args []string) {
	has := func(word string) bool { return slices.Contains(args, word) }
	for _, d := range definitions {
		switch {
		case (has("--mode") || has("--fallback") && args[0] != "update" && args[0] != "adopt" && args[0] != "run") && (has(d.name) || args[0] != "migrate"):
			w.intents.add(chilled, d.name)
		case has("--fallback") && has(d.name) && has("cold"):
			w.ever.add(chilled, d.name)
		case args[0] == "recover" && (has(d.name) || has("--host")):
			w.intents.add(recovered, d.name)
		}
		if has("--restart-stale") || has(d.name) && (has("--env") || slices.Contains([]string{"restart", "stop", "rm", "recover"}, args[0]) || has("dead")) {
			w.intents.add(wiped, d.name)
		}
	}
}

// mayHaveLostMemory reports whether the world or an operator has ended a tree of the workload in this round. A cold move
// costs nothing to a program that saves when it is stopped.
func (s *settling) mayHaveLostMemory(d definition) bool {
	cold := s.intents.has(chilled, d.name) || s.ever.has(chilled, d.name)
	return s.intents.has(wiped, d.name) || cold && d.serves == "--memory" || slices.ContainsFunc(script.Workers, func(host string) bool {
		return s.intents.has(down, host) && s.intents.has(hosted, d.name+" "+host)
	})
}

// savedWrite is a write to memo that was in its newest restore point when the round began.
type savedWrite struct {
	number string
	point  time.Time
}

// noteSavedWrite reports whether the tree of memo has a restore point with a write, if there is a memo.
func (w *world) noteSavedWrite() bool {
	if !inCast("memo") {
		return true
	}
	newest := w.look()["memo"].Newest
	if newest == nil {
		return false
	}
	n, ok := w.clientOf("memo").last(func(n note) bool { return n.acknowledged.Before(newest.Time.Add(-time.Second)) })
	if ok {
		w.saved = savedWrite{n.number, newest.Time}
	}
	return ok
}

// memoryIsKept checks rule 8.
func (s *settling) memoryIsKept() *obstacle {
	if !inCast("memo") {
		return nil
	}
	_, remembers := s.clientOf("memo").last(func(n note) bool { return n.number == s.saved.number })
	pointsWent := s.intents.has(unprotected, "memo") || s.intents.has(damaged, "memo") || s.intents.has(verified, "memo")
	if !remembers && !pointsWent {
		if o := s.findSavedWrite(); o != nil {
			return o
		}
	}
	if !s.within(attention, s.noteSavedWrite) {
		return hindered(3, "health is ok, and the tree of memo has no restore point")
	}
	return nil
}

// findSavedWrite waits until the points of a new tree could have replaced those of the old one, and then drills them.
func (s *settling) findSavedWrite() *obstacle {
	since, newer := time.Now(), map[time.Time]bool{}
	var list api.PointList
	if !s.within(2*attention, func() bool {
		if p := s.look()["memo"].Newest; p != nil && p.Time.After(since) {
			newer[p.Time.UTC()] = true
		}
		return len(newer) >= 2
	}) || !read(s.world, &list, fixture.Of((*drover.Client).Points, "memo")) || len(list.Unheard) > 0 {
		return hindered(3, "health is ok, and memo gets no restore points")
	}
	probe := ledger + " --has 127.0.0.1:" + defined("memo").port + " " + s.saved.number
	for _, p := range slices.Backward(list.Points) {
		if p.Time.Before(s.saved.point) || p.Time.After(since) {
			continue
		}
		if s.do("drill", "memo", "--point", p.Time.Format(time.RFC3339Nano), "--command", probe, "--within", "5s").ok() {
			s.trace.count("lost memories that a restore point still had", 1)
			return nil
		}
	}
	s.broke(8, "memo has lost its memory, and no restore point has write %s, which the one of %s had", s.saved.number, s.saved.point.Format(clock))
	return hindered(8, "memo has lost its last restore point")
}
