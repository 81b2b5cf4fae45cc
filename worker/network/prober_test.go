package network

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestALateAnswerToAGlanceReachesTheRestoreAndNobodyAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var probes atomic.Int32
		p := &Prober{holder: func(_ context.Context, _ string, _ netip.Prefix, wait time.Duration) (string, error) {
			first := wait == AnswersTake && probes.Add(1) == 1
			if time.Sleep(wait); first { //nolint:forbidigo // a bubble's time
				return "a slow machine", nil
			}
			return "", nil
		}}
		address, begun := netip.MustParsePrefix("10.0.0.5/24"), time.Now()
		if who, err := p.Glance(t.Context(), "eth0", address, AnswersTake/10); who != "" || err != nil {
			t.Errorf("the glance found %q: %v", who, err)
		}
		if who, err := p.Holder(t.Context(), "eth0", address); who == "" || err != nil || time.Since(begun) != AnswersTake {
			t.Errorf("found %q after %s: %v", who, time.Since(begun), err)
		}
		if who, err := p.Holder(t.Context(), "eth0", address); who != "" || err != nil || probes.Load() != 2 {
			t.Errorf("%d probes, and the last found %q: %v", probes.Load(), who, err)
		}
	})
}

func TestAGlanceWaitsForAQuestionThatIsSentLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &Prober{holder: func(context.Context, string, netip.Prefix, time.Duration) (string, error) {
			time.Sleep(AnswersTake / 2) //nolint:forbidigo // a bubble's time: the host is busy
			return "a machine", nil
		}}
		if who, err := p.Glance(t.Context(), "eth0", netip.MustParsePrefix("10.0.0.5/24"), AnswersTake/10); who == "" || err != nil {
			t.Errorf("found %q: %v", who, err)
		}
		time.Sleep(AnswersTake) //nolint:forbidigo // a bubble's time: the full probe ends
	})
}
