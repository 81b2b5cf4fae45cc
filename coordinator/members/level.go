package members

import (
	"context"
	"errors"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/protocol"
	"drover/internal/wait"
)

// levelPoll is how often the leader looks whether an upgrade is finished.
const levelPoll = 2 * time.Second

// raiseLevel raises the cluster's level once all coordinators and hosts speak this coordinator's protocol. One that does
// not answer holds the level back, because it may run any release.
func (mb *Members) raiseLevel(ctx context.Context, facts Facts) {
	for ctx.Err() == nil && mb.node.Level() < mb.cfg.Protocol {
		if err := mb.raiseLevelOnce(ctx, facts); err != nil {
			mb.node.Log.Info("the cluster's level could not be raised", "error", err)
		}
		wait.Sleep(ctx, levelPoll)
	}
}

func (mb *Members) raiseLevelOnce(ctx context.Context, facts Facts) error {
	mb.membership.Lock() // no older member joins between the check and the change
	defer mb.membership.Unlock()
	for _, h := range mb.node.Hosts() {
		if facts(h.Name).Format < mb.cfg.Protocol {
			return nil
		}
	}
	for _, c := range mb.states(ctx) {
		if c.Reads < mb.cfg.Protocol {
			return nil
		}
	}
	return mb.setLevel(ctx, mb.cfg.Protocol)
}

func (mb *Members) setLevel(ctx context.Context, level int) error {
	if _, err := mb.node.Propose(ctx, mb.node.Self(), record.Format{To: level}); err != nil {
		return err
	}
	mb.node.Log.Info("the cluster's level was raised", "level", level)
	return nil
}

// AwaitPrevious raises a record that an old release has left to protocol.Previous, the lowest level at which this release
// can lead. It reports whether that was done before ctx was.
//
// While a coordinator of such a release answers, it is given the lead, so that leases go on being renewed. One that is
// silent is not waited for: it stops when it meets the new level.
func (mb *Members) AwaitPrevious(ctx context.Context) bool {
	founded := false
	mb.node.Read(func(s *record.State) { founded = s.Cluster != "" })
	if !founded { // founding sets the level, and the first command may follow it at once
		return true
	}
	lowest := min(protocol.Previous, mb.cfg.Protocol)
	warned := false
	for mb.node.Level() < lowest {
		if err := mb.leaveOldLevel(ctx); err != nil && !warned && ctx.Err() == nil {
			mb.node.Log.Warn("this coordinator cannot lead yet", "error", err, "next", errs.NextOf(err))
			warned = true
		}
		if mb.node.Level() < lowest && !wait.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
	return true
}

func (mb *Members) leaveOldLevel(ctx context.Context) error {
	var refusal error
	for _, c := range mb.states(ctx) {
		if !c.Healthy || c.Reads >= protocol.Previous {
			continue
		}
		refusal = protocol.TooOld("coordinator "+c.Name, c.Reads)
		if !c.Witness && !c.Joining {
			return errors.Join(refusal, mb.node.HandOverTo(ctx, consensus.Peer{Name: c.Name, Address: c.Address}))
		}
	}
	if refusal != nil {
		return refusal
	}
	return mb.setLevel(ctx, protocol.Previous)
}

// mayJoin refuses a machine whose release is below the cluster's level.
func (mb *Members) mayJoin(req api.JoinRequest) error {
	if req.Reads >= max(mb.node.Level(), protocol.Previous) {
		return nil
	}
	return errs.WrapAs(errs.Refused, protocol.TooOld(req.Name, req.Reads), "%s cannot join", req.Name)
}

// olderMembers returns the reason that names the coordinators and hosts that have yet to be upgraded, if there are any.
// facts may be nil.
func (mb *Members) olderMembers(coordinators []api.CoordinatorState, facts Facts) []reason.Reason {
	newest := 0
	for _, c := range coordinators {
		newest = max(newest, c.Reads)
	}
	heldBack := mb.node.Level() < newest
	var older, unheard []string
	note := func(member string, heard bool, speaks int) {
		switch {
		case heard && speaks < newest:
			older = append(older, member)
		case !heard && heldBack:
			unheard = append(unheard, member)
		}
	}
	for _, c := range coordinators {
		note("coordinator "+c.Name, c.Healthy, c.Reads)
	}
	if facts != nil {
		for _, h := range mb.node.Hosts() {
			said := facts(h.Name)
			note("host "+h.Name, said.Name != "", said.Format)
		}
	}
	const until = "what is new can be used once all coordinators and hosts are upgraded"
	switch {
	case len(older) > 0 && !heldBack:
		why := reason.New(reason.OlderRelease, "%s: too old for this cluster; no orders go there", node.Listed(older))
		return []reason.Reason{why.WithCommand("install the release that the others run")}
	case len(older) > 0:
		why := reason.New(reason.OlderRelease, "%s: an older release than the others'; %s", node.Listed(older), until)
		return []reason.Reason{why.WithCommand("install the release that the others run")}
	case len(unheard) > 0:
		why := reason.New(reason.OlderRelease, "%s: not heard of, so the release is unknown; %s", node.Listed(unheard), until)
		return []reason.Reason{why.WithCommand("start each with this release, or remove it from the cluster")}
	}
	return nil
}

// AwaitOutdated blocks until ctx is done, or returns an error when the Raft node must stop, for example at a command
// that only a newer release knows.
func (mb *Members) AwaitOutdated(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-mb.node.Stopped():
		return mb.node.Outdated()
	}
}
