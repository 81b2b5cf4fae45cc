package coordinator

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/moves"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
)

// The files heartbeat*.go answer the hosts' heartbeats and pulses. The leader's HeartbeatReceiver passes each on to the
// parts that it concerns, and replies with what the record expects of the host. A follower's HeartbeatRelay forwards
// them. Start with HeartbeatReceiver.

// HeartbeatReceiver processes the hosts' heartbeats for a leader.
type HeartbeatReceiver struct {
	node      *node.Node
	members   *members.Members
	fleet     *fleet.Fleet
	lifecycle *services.Services
	updates   services.UpdateFinisher
	moves     *moves.Moves

	learning   node.Claims // hosts whose reported changes are being recorded
	directions directions
}

// newHeartbeatReceiver returns the HeartbeatReceiver for a new leadership term.
func newHeartbeatReceiver(n *node.Node, mb *members.Members, f *fleet.Fleet, l *services.Services, mv *moves.Moves) *HeartbeatReceiver {
	rc := &HeartbeatReceiver{node: n, members: mb, fleet: f, lifecycle: l, updates: services.NewUpdateFinisher(l), moves: mv}
	rc.directions.publish(mb.Addresses())
	return rc
}

// Heartbeat records a worker's report and returns what the record expects of it.
func (rc *HeartbeatReceiver) Heartbeat(ctx context.Context, hb api.Heartbeat) (api.HeartbeatReply, error) {
	if p, _ := link.PeerFrom(ctx); p != pki.Worker(hb.Facts.Name) {
		return api.HeartbeatReply{}, errs.New(errs.Forbidden, "%s cannot speak for host %s", p, hb.Facts.Name)
	}
	hb, err := rc.fleet.Bound(hb)
	if err != nil {
		return api.HeartbeatReply{}, err
	}
	reply, news, err := rc.HearHost(hb, 0)
	rc.fleet.Learn(ctx, hb.Facts.Name, news)
	reply.Pulses, reply.Coordinators = true, rc.directions.since(time.Time{})
	return reply, err
}

// hearPulse is like Heartbeat, for a pulse. It never blocks, because other hosts' pulses are queued behind it.
func (rc *HeartbeatReceiver) hearPulse(host string, p api.Pulse) (api.PulseReply, error) {
	last := rc.fleet.Report(host)
	if p.Base != 0 && p.Base != last.Pulse {
		return api.PulseReply{Again: true}, nil
	}
	hb, err := p.After(api.Heartbeat{Facts: last.Facts, Workloads: last.Trees})
	if err == nil && hb.Facts.Name != host {
		err = errs.New(errs.Forbidden, "%s cannot speak for host %s", pki.Worker(host), hb.Facts.Name)
	}
	if err == nil && (p.Facts != nil || p.Workloads != nil || p.Points != nil) { // else the pulse has only numbers, which need no validation
		hb, err = rc.fleet.Bound(hb)
	}
	if err != nil {
		return api.PulseReply{}, err
	}
	reply, news, err := rc.HearHost(hb, p.ID)
	if p.Base == 0 { // the worker has restarted, or has missed a reply
		last.At = time.Time{}
	}
	reply.Coordinators = rc.directions.since(last.At)
	if len(news) > 0 {
		rc.learning.Go(host, func() { rc.fleet.Learn(rc.fleet.Lead, host, news) })
	}
	return api.PulseReply{HeartbeatReply: reply}, err
}

// HearHost processes a validated heartbeat. news are the changes to record. They include a tree's exit or a new address
// only if the reporting worker is settled (see fleet.Hear).
func (rc *HeartbeatReceiver) HearHost(hb api.Heartbeat, pulse uint64) (reply api.HeartbeatReply, news []record.Change, err error) {
	name, now := hb.Facts.Name, time.Now()
	host, err := rc.node.Host(name)
	if err != nil {
		return reply, nil, errs.New(errs.NotFound, "host %s is not a member of this cluster", name).
			WithNext("join it again, with a new token")
	}
	settled, err := rc.fleet.Hear(hb, pulse, now)
	if err != nil {
		return reply, nil, err
	}
	rc.fleet.SettleDisputes(name)
	if a := hb.Facts.Address; a != "" && a != host.Address && settled {
		news = append(news, record.HostAddress{Name: name, Address: a})
	}
	var starting, asking, outdated, ahead []record.Workload
	rc.node.Read(func(s *record.State) {
		reply, starting = expected(s, hb)
		reply.Leases = slices.DeleteFunc(reply.Leases, func(of string) bool { // a lease begins with the first stored point
			return !s.Workloads[of].Lease.Confirmed && !rc.fleet.CanFailOver(s.Workloads[of], now)
		})
		if tunnel, isNews := s.TunnelNews(name, hb.Facts.Tunnel.Member); isNews && settled {
			news = append(news, tunnel)
		}
		for i := range hb.Workloads {
			if w, ok := s.Workloads[hb.Workloads[i].Name]; ok && w.Owner == name {
				st := hb.Workloads[i]
				if settled && services.MayStart(w, st) {
					asking = append(asking, w)
				}
				if settled && services.Outdated(w, st) {
					outdated = append(outdated, w)
				}
				if settled && services.Ahead(w, st) {
					ahead = append(ahead, w)
				}
				change := services.News(w, st, now)
				if _, end := change.(record.WorkloadExited); change != nil && (settled || !end) {
					news = append(news, change)
				}
			}
		}
	})
	if len(news) == 0 { // else the record may be about to learn of the start
		rc.lifecycle.SettleStarts(starting)
	}
	rc.lifecycle.StartBooted(asking)
	rc.lifecycle.Revise(outdated)
	rc.updates.Finish(ahead)
	rc.moves.EndOrphanSessions(host, hb)
	rc.moves.RemoveExpiredSources(name, hb, now)
	return reply, news[:min(len(news), len(reply.Epochs)+2)], nil // bounded even if a heartbeat repeats a workload
}

// expected returns the reply to a heartbeat, and the host's workloads whose start has an unknown outcome.
func expected(s *record.State, hb api.Heartbeat) (reply api.HeartbeatReply, starting []record.Workload) {
	name := hb.Facts.Name
	reply = api.HeartbeatReply{
		Epochs: make(map[string]migration.Epoch, len(s.Owned(name))), Bandwidth: s.Hosts[name].Bandwidth, Outdated: outdated(s, hb),
		Succeeded: succeeded(s, hb), Routes: s.RoutesSince(hb.Facts.Routes), Cordoned: s.Hosts[name].Cordoned, Level: s.Level(),
	}
	if trust, signing := members.Trusted(s); signing != nil {
		reply.Authorities, reply.Signing = trust.Lines(), pki.Format(signing)
	}
	for _, has := range s.Owned(name) {
		w := s.Workloads[has]
		if w.Lease != nil {
			reply.Leases = append(reply.Leases, has)
		}
		if reply.Epochs[has] = w.Epoch; w.Life == record.Starting {
			starting = append(starting, w)
		}
	}
	for _, k := range hb.Facts.Kept {
		if w, ok := s.Workloads[k.Workload]; !ok || w.Epoch < k.Epoch || w.Owner == name {
			reply.Forget = append(reply.Forget, k.Workload)
		}
	}
	return reply, starting
}

// succeeded returns api.HeartbeatReply.Succeeded. A person's word can end a lease without its guarantors: by a recovery,
// the removal of a host or a rebuild. If the old host runs after all, it must not go on with their promises.
func succeeded(s *record.State, hb api.Heartbeat) map[string]migration.Epoch {
	found := map[string]migration.Epoch{}
	for _, kept := range hb.Facts.Points {
		if w := s.Workloads[kept.Workload]; w.Epoch > kept.Epoch {
			found[w.Name] = w.Epoch
		}
	}
	return found
}

// hasOldData reports whether a host has the volumes of an ended tree while its workload runs on another, as after a restore
// there. The host then moves them out of their paths.
func hasOldData(w record.Workload, host string, st workload.Status) bool {
	runsElsewhere := w.Owner != host && w.Life == record.Started && w.Migration == ""
	return runsElsewhere && st.State == workload.Exited && w.Epoch > st.Epoch && len(st.Spec.Carried()) > 0
}

// outdated returns the workloads of a heartbeat whose trees must not run on that host, with their epochs.
func outdated(s *record.State, hb api.Heartbeat) map[string]migration.Epoch {
	found := map[string]migration.Epoch{}
	for _, st := range hb.Workloads {
		w, ok := s.Workloads[st.Name]
		if ok && (services.Outlived(w, s.Migrations[w.Migration], hb.Facts.Name, st) || hasOldData(w, hb.Facts.Name, st)) {
			found[w.Name] = w.Epoch
		}
	}
	return found
}
