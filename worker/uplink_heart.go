package worker

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/internal/wait"
)

const (
	beatEvery = time.Second
	// beatTimeout is how long one coordinator has to answer a heartbeat.
	beatTimeout = 3 * time.Second
	// maxBackOff caps the extra delay after failed heartbeats. A new leader considers a host silent after five seconds.
	maxBackOff = time.Second
	// A host that has switched away from its preferred coordinator retries it on one beat in homeEvery, with the
	// timeout homeWithin.
	homeEvery  = 300
	homeWithin = 500 * time.Millisecond
)

// Heart sends one host's heartbeats. It is not safe for concurrent use.
type Heart struct {
	To *Coordinators

	level  int           // the cluster's, once a leader of this release has said it
	pulses bool          // a heartbeat was accepted, so pulses follow, which carry only changes
	base   uint64        // the ID of the last accepted pulse, or 0
	said   api.Heartbeat // the state as of that pulse
}

// Beat sends a heartbeat, which the caller must not change afterwards. asked is a time before the reply was made.
func (h *Heart) Beat(ctx context.Context, hb api.Heartbeat) (reply api.HeartbeatReply, asked time.Time, err error) {
	if h.level < protocol.Current {
		hb = forPrevious(hb)
	}
	try := func(c api.Coordinator, within time.Duration) (err error) {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		asked = time.Now()
		reply, err = h.say(ctx, c, hb)
		if err == nil {
			h.level = reply.Level
		} else if errs.KindOf(err) == errs.Invalid {
			h.level = 0 // a backup of an earlier level may have been restored
			err = cmp.Or(leaderTooOld(ctx, c), err)
		}
		return err
	}
	if rand.N(homeEvery) == 0 {
		if home := h.To.directory.Usual()[0]; h.To.inTurn()[0] != home && try(h.To.client(home), homeWithin) == nil {
			h.To.last.Store(home)
			return reply, asked, nil
		}
	}
	err = h.To.Call(ctx, func(c api.Coordinator) error { return try(c, beatTimeout) })
	return reply, asked, err
}

// leaderTooOld returns an error that names the leader if its release is why it refuses heartbeats.
func leaderTooOld(ctx context.Context, c api.Coordinator) error {
	status, _ := c.Cluster(ctx) // without a status, the heartbeat's own error stands
	return status.LeaderTooOld()
}

// say sends hb to one coordinator, as a pulse if possible.
func (h *Heart) say(ctx context.Context, c api.Coordinator, hb api.Heartbeat) (api.HeartbeatReply, error) {
	for h.pulses {
		p := api.NewPulse(rand.Uint64()|1, h.base, h.said, hb)
		switch reply, err := c.Pulse(ctx, p); {
		case err == nil && !reply.Again:
			h.base = p.ID
			h.said = hb
			return reply.HeartbeatReply, nil
		case err == nil && h.base != 0:
			h.base = 0
		case silent(err) || err != nil && errs.KindOf(err) == errs.Conflict:
			return api.HeartbeatReply{}, err
		default: // a heartbeat gets the refusal, or starts anew
			h.pulses = false
			h.base = 0
		}
	}
	reply, err := c.Heartbeat(ctx, hb)
	h.pulses = reply.Pulses
	return reply, err
}

// HeartPace calls beat at once and then every second, until ctx is done. After failures it adds a growing random delay.
// After a late answer it keeps its phase within the second, so that hosts do not synchronise.
func HeartPace(ctx context.Context, beat func() error) {
	var backOff time.Duration
	for ctx.Err() == nil {
		began := time.Now()
		err := beat()
		took := time.Since(began)
		pause := beatEvery - took%beatEvery
		if err == nil {
			backOff = 0
		} else {
			backOff = wait.Backoff(backOff, maxBackOff/4, maxBackOff)
			pause = beatEvery + rand.N(backOff) - took
		}
		wait.Sleep(ctx, pause)
	}
}
