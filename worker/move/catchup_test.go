package move_test

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"drover/engine/image"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// catchingUp returns a move that has made a catch-up round and is then staged, or has failed. Its tree writes before
// each round and while the engine starts, when atDump is called too. A slow round is followed by no catch-up, so a busy
// machine may need several tries.
func catchingUp(t *testing.T, atDump func(*pair)) (*pair, workerapi.SessionState) {
	for range 20 {
		p := newPair(t)
		write := func(addr uint64) { p.tree.Write(image.Space{Kind: image.Process, ID: 1}, addr, 150) }
		// A catch-up needs two rounds before it. Only a budget that is out of reach gets the second on every machine.
		p.opts = workerapi.MoveOptions{
			MaxRounds: 2, Tracker: "wp",
			Downtime: time.Millisecond, DowntimeStrict: new(false), Patience: new(time.Duration(0)), Throttle: new(0),
		}
		p.world.Before("alpha:round", func() { write(1 << 30) })
		p.world.Before("alpha:dump", func() { write(2 << 30); atDump(p) })
		p.open()
		p.await(p.source, workerapi.StepReady)
		if err := p.source.CutOver(t.Context(), id, at); err != nil {
			t.Fatal(err)
		}
		p.until(p.source, func(st workerapi.SessionState) bool {
			return st.Step == workerapi.StepStaged || st.Step == workerapi.StepFailed
		})
		if steps := p.world.Steps(); slices.Contains(steps[slices.Index(steps, "alpha:dump"):], "alpha:round") {
			return p, p.state(p.source)
		}
		p.abort()
	}
	t.Fatal("no round ever followed the start of the engine")
	return nil, workerapi.SessionState{}
}

func TestWhatIsWrittenWhileTheEngineStartsIsSentBeforeTheFreeze(t *testing.T) {
	p, st := catchingUp(t, func(*pair) {})
	p.await(p.target, workerapi.StepHeld)
	sent := uint64(0)
	for i, r := range st.Progress.Rounds {
		if sent += r.PagesSent; r.N != i+1 {
			t.Errorf("round %d has the number %d", i+1, r.N)
		}
	}
	if sent != st.Progress.PagesSent {
		t.Errorf("the rounds sent %d pages, and the move %d", sent, st.Progress.PagesSent)
	}
	want := p.tree.Memory()
	p.decide(p.target, migration.Commit)
	p.until(p.target, func(st workerapi.SessionState) bool { return st.Filling == nil })
	if !reflect.DeepEqual(p.beta.Copy(name).Memory(), want) {
		t.Error("the copy's memory differs")
	}
}

// The dump was prepared for the tracker, so no other one may take over.
func TestAFailedCatchUpLeavesTheTreeRunning(t *testing.T) {
	p, st := catchingUp(t, func(p *pair) { p.world.Fail("alpha:round", errors.New("it broke")) })
	if st.Step != workerapi.StepFailed || !st.FrozenAt.IsZero() {
		t.Errorf("it is %s, and was frozen at %s", st.Step, st.FrozenAt)
	}
	steps := slices.Clone(p.world.Steps())
	after := slices.DeleteFunc(steps[slices.Index(steps, "alpha:dump"):], func(step string) bool { return step != "alpha:round" })
	if len(after) != 1 {
		t.Errorf("%d rounds followed the start of the engine", len(after))
	}
	p.abort()
	p.livesOnlyOn("alpha")
}
