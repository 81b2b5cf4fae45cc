package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/life"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/pki"
	"drover/transfer/link"
)

// Heartbeat records a worker's report and returns what the record expects of it.
func (c *Coordinator) Heartbeat(ctx context.Context, hb api.Heartbeat) (api.HeartbeatReply, error) {
	l, err := c.leading()
	if err != nil {
		return api.HeartbeatReply{}, err
	}
	if p, _ := link.PeerFrom(ctx); p != pki.Worker(hb.Facts.Name) {
		return api.HeartbeatReply{}, errs.New(errs.Forbidden, "%s cannot speak for host %s", p, hb.Facts.Name)
	}
	if hb, err = c.bound(hb); err != nil {
		return api.HeartbeatReply{}, err
	}
	reply, news, err := c.hearHost(l, hb, 0)
	c.learn(ctx, hb.Facts.Name, news)
	reply.Pulses, reply.Coordinators = true, l.directions.since(time.Time{})
	return reply, err
}

// hearPulse is like Heartbeat, for a pulse. It never blocks, because other hosts' pulses are queued behind it.
func (c *Coordinator) hearPulse(l *lead, host string, p api.Pulse) (api.PulseReply, error) {
	last := l.presence.of(host)
	if p.Base != 0 && p.Base != last.pulse {
		return api.PulseReply{Again: true}, nil
	}
	hb, err := p.After(api.Heartbeat{Facts: last.Facts, Workloads: last.trees})
	if err == nil && hb.Facts.Name != host {
		err = errs.New(errs.Forbidden, "%s cannot speak for host %s", pki.Worker(host), hb.Facts.Name)
	}
	if err == nil && (p.Facts != nil || p.Workloads != nil || p.Points != nil) { // else it has only numbers
		hb, err = c.bound(hb)
	}
	if err != nil {
		return api.PulseReply{}, err
	}
	reply, news, err := c.hearHost(l, hb, p.ID)
	if p.Base == 0 { // it has started again, or has missed a reply
		last.At = time.Time{}
	}
	reply.Coordinators = l.directions.since(last.At)
	if len(news) > 0 {
		if release, free := l.learning.take(host); free {
			go func() { // ends with the lead
				defer release()
				c.learn(l.ctx, host, news)
			}()
		}
	}
	return api.PulseReply{HeartbeatReply: reply}, err
}

func (c *Coordinator) bound(hb api.Heartbeat) (_ api.Heartbeat, err error) {
	c.node.Read(func(s *record.State) {
		hb, err = bounded(hb, func(name string) bool { _, ok := s.Workloads[name]; return ok })
	})
	return hb, err
}

// hearHost processes a validated heartbeat. news are the changes to record. They include a tree's exit or a new address
// only if the reporting worker is settled (see speakers.hear).
func (c *Coordinator) hearHost(l *lead, hb api.Heartbeat, pulse uint64) (reply api.HeartbeatReply, news []record.Change, err error) {
	name, now := hb.Facts.Name, time.Now()
	host, err := c.hostRecord(name)
	if err != nil {
		return reply, nil, errs.New(errs.NotFound, "host %s is not a member of this cluster", name).
			WithNext("join it again, with a new token")
	}
	settled, err := l.presence.hear(hb, pulse, now)
	if err != nil {
		return reply, nil, err
	}
	settleDisputes(c, l, name)
	if a := hb.Facts.Address; a != "" && a != host.Address && settled {
		news = append(news, record.HostAddress{Name: name, Address: a})
	}
	var starting []record.Workload
	c.node.Read(func(s *record.State) {
		reply, starting = expected(s, hb)
		for i := range hb.Workloads {
			if w, ok := s.Workloads[hb.Workloads[i].Name]; ok && w.Owner == name {
				change := life.News(w, hb.Workloads[i], now)
				if _, end := change.(record.WorkloadExited); change != nil && (settled || !end) {
					news = append(news, change)
				}
			}
		}
	})
	if len(news) == 0 { // else the record may be about to learn of the start
		c.settleStarts(l, starting)
	}
	c.endStrays(l, host, hb)
	return reply, news[:min(len(news), len(reply.Epochs)+1)], nil // also if it names a workload many times
}

// expected returns the reply to a heartbeat, and the host's workloads whose start has an unknown outcome.
func expected(s *record.State, hb api.Heartbeat) (reply api.HeartbeatReply, starting []record.Workload) {
	name := hb.Facts.Name
	reply = api.HeartbeatReply{
		Epochs: make(map[string]migration.Epoch, len(s.Owned(name))), Bandwidth: s.Hosts[name].Bandwidth, Outdated: outdated(s, hb),
	}
	if trust, signing := trusted(s); signing != nil {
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

// outdated returns the workloads of a heartbeat whose trees must not run on that host, with their epochs.
func outdated(s *record.State, hb api.Heartbeat) map[string]migration.Epoch {
	found := map[string]migration.Epoch{}
	for _, st := range hb.Workloads {
		if w, ok := s.Workloads[st.Name]; ok && life.Outlived(w, s.Migrations[w.Migration], hb.Facts.Name, st) {
			found[w.Name] = w.Epoch
		}
	}
	return found
}

// learn records the changes from a heartbeat. A refusal means that the record has changed meanwhile; the next heartbeat
// repeats whatever is still true.
func (c *Coordinator) learn(ctx context.Context, host string, news []record.Change) {
	for _, change := range news {
		if _, err := c.node.Propose(ctx, pki.Worker(host).String(), change); err != nil {
			c.log.Info("could not record a change from a heartbeat", "host", host, "error", err)
		}
	}
}
