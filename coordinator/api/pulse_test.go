package api

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"drover/internal/model/workload"
	"drover/testenv/testseed/property"
)

func drawHeartbeat(t *rapid.T) (hb Heartbeat) {
	few := func() int { return rapid.IntRange(0, 2).Draw(t, "n") }
	hb.Facts.CPUs, hb.Facts.MemoryFree, hb.Facts.Load1 = few(), int64(few()), float64(few())
	for range few() {
		st := workload.Status{Pid: few() / 2, RSS: int64(few()), Threads: few(), CPU: few()}
		if n := few(); n > 0 {
			st.Points = &workload.Points{Sent: int64(n)}
		}
		hb.Workloads = append(hb.Workloads, st)
	}
	return hb
}

func TestPulsesSayTheSameAsHeartbeats(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		var said, heard Heartbeat
		for base := range uint64(10) {
			now := drawHeartbeat(t)
			text, _ := json.Marshal(NewPulse(base+1, base, said, now))
			var p Pulse
			err := json.Unmarshal(text, &p)
			if err == nil {
				heard, err = p.After(heard)
			}
			if diff := cmp.Diff(now, heard, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.AddrPort{})); err != nil || diff != "" {
				t.Fatalf("%s: %v\n%s", text, err, diff)
			}
			said = now
		}
	})
}

func TestAPulseThatFitsNoBaseIsRefused(t *testing.T) {
	for _, p := range []Pulse{
		{Base: 1}, {ID: 1}, {ID: 2, Base: 1, CPU: map[int]int{0: 1}}, {ID: 2, Base: 1, Usage: [][5]int64{{0}}}, {ID: 2, Base: 1, Points: map[int]*workload.Points{-1: nil}},
	} {
		if _, err := p.After(Heartbeat{}); err == nil {
			t.Errorf("%+v was taken", p)
		}
	}
}
