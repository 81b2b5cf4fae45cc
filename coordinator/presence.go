package coordinator

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/life"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// silence is how long a host may say nothing before it counts as silent.
const silence = 5 * time.Second

// presence holds the hosts' reports to this leader. It is not replicated: a new leader receives all of it again within
// a second.
type presence struct {
	since time.Time // start of the leadership; silence is counted from then
	mu    sync.Mutex
	said  map[string]word // by host
	// trees indexes the reported statuses by workload and host, to avoid scanning all reports.
	trees map[string]map[string]*workload.Status
	// points indexes the reported restore points in the same way.
	points   map[string]map[string]workerapi.KeptPoints
	speakers map[string]*speakers // by host
	// taking are the workloads of which a host has said that it takes points, or pins their services; by host.
	taking map[string][]string
	// strays are the sessions that are just being ended; see endStrays.
	strays map[stray]bool
	// answers overrule heartbeats, by host and workload; see answers.go.
	answers   map[string]map[string]answer
	questions atomic.Uint64
}

// word is a host's latest report.
type word struct {
	Facts workerapi.HostFacts
	At    time.Time // of its last heartbeat
	names []string  // of the workloads of which it has said something
	// trees are those of its last heartbeat, and pulse is its ID if it came as a pulse. The next pulse builds on them.
	trees []workload.Status
	pulse uint64
}

func newPresence(now time.Time) *presence {
	return &presence{since: now, said: map[string]word{}, trees: map[string]map[string]*workload.Status{},
		points: map[string]map[string]workerapi.KeptPoints{}, speakers: map[string]*speakers{}, strays: map[stray]bool{},
		taking: map[string][]string{}, answers: map[string]map[string]answer{}}
}

// hear replaces a host's report with a heartbeat. It refuses the heartbeat if two machines report under the host's
// name. settled is true if the report is trusted enough to record a tree's exit.
func (p *presence) hear(hb api.Heartbeat, pulse uint64, at time.Time) (settled bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	host := hb.Facts.Name
	if p.speakers[host] == nil {
		p.speakers[host] = &speakers{}
	}
	settled = p.speakers[host].hear(hb.Facts, at)
	if p.speakers[host].distrust() > 0 {
		why := twoMachines(host)
		return false, errs.New(errs.Conflict, "%s", why.Text).WithNext("%s", why.Command)
	}
	w := word{Facts: hb.Facts, At: at, names: make([]string, len(hb.Workloads)), trees: hb.Workloads, pulse: pulse}
	for i := range hb.Workloads {
		w.names[i] = hb.Workloads[i].Name
	}
	if slices.Equal(w.names, p.said[host].names) { // as nearly always: each is overwritten
		p.forgetPointsLocked(host)
	} else {
		p.forgetLocked(host)
	}
	for i := range hb.Workloads {
		p.noteLocked(host, &hb.Workloads[i])
	}
	for _, kept := range hb.Facts.Points {
		if p.points[kept.Workload] == nil {
			p.points[kept.Workload] = map[string]workerapi.KeptPoints{}
		}
		p.points[kept.Workload][host] = kept
	}
	p.said[host] = w
	p.overruleLocked(host)
	return settled, nil
}

// doubled reports whether two machines report under a host's name.
func (p *presence) doubled(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.speakers[host]
	return s != nil && s.distrust() > 0
}

// boot returns a host's boot id if only one machine has reported under its name for a while, and otherwise "".
func (p *presence) boot(host string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.speakers[host]; s != nil && s.distrust() == 0 && s.now.boot == s.believed {
		return s.believed
	}
	return ""
}

func (p *presence) noteLocked(host string, st *workload.Status) {
	if p.trees[st.Name] == nil {
		p.trees[st.Name] = map[string]*workload.Status{}
	}
	p.trees[st.Name][host] = st
	if st.Points != nil || st.Pinned || st.OutputHeld {
		p.taking[host] = append(p.taking[host], st.Name)
	}
}

func (p *presence) of(host string) word {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.said[host]
}

func (p *presence) forget(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetLocked(host)
	delete(p.speakers, host)
	delete(p.answers, host)
}

func (p *presence) forgetLocked(host string) {
	for _, name := range p.said[host].names {
		p.dropLocked(host, name)
	}
	p.forgetPointsLocked(host)
	delete(p.said, host)
}

func (p *presence) forgetPointsLocked(host string) {
	delete(p.taking, host)
	for _, kept := range p.said[host].Facts.Points {
		if delete(p.points[kept.Workload], host); len(p.points[kept.Workload]) == 0 {
			delete(p.points, kept.Workload)
		}
	}
}

// silent reports whether the host's heartbeat is overdue, or cannot be trusted.
func (p *presence) silent(host string, now time.Time) bool { return p.silentFor(host, now) > 0 }

// silentFor returns how long a host has been silent, 0 if it is not.
func (p *presence) silentFor(host string, now time.Time) time.Duration {
	last := p.of(host).At
	if last.IsZero() {
		last = p.since
	}
	switch d := now.Sub(last); {
	case p.doubled(host):
		return max(d, silence)
	case d > silence:
		return d
	}
	return 0
}

// status is what the host last said of a workload.
func (p *presence) status(host, name string) (workload.Status, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if st := p.trees[name][host]; st != nil {
		return *st, true
	}
	return workload.Status{}, false
}

// fenced returns the workloads of which a host has reported a fenced tree.
func (p *presence) fenced(host string) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range p.said[host].names {
		if st := p.trees[name][host]; st != nil && st.State == workload.Fenced {
			names = append(names, name)
		}
	}
	return names
}

// copies returns what hosts other than the owner have reported of a workload, by host.
func (p *presence) copies(name, owner string) (out []api.Copy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, st := range p.trees[name] {
		if host != owner {
			out = append(out, api.Copy{Host: host, State: st.State, Epoch: st.Epoch})
		}
	}
	slices.SortFunc(out, func(a, b api.Copy) int { return strings.Compare(a.Host, b.Host) })
	return out
}

func (p *presence) dropLocked(host, name string) {
	if delete(p.trees[name], host); len(p.trees[name]) == 0 {
		delete(p.trees, name)
	}
}

// hostNow joins a host's record with what it last said.
func (l *lead) hostNow(h record.Host, now time.Time) api.Host {
	w := l.presence.of(h.Name)
	state := "up"
	if l.presence.silent(h.Name, now) {
		state = "silent"
	}
	return api.Host{
		Name: h.Name, Address: h.Address, Cordoned: h.Cordoned, Bandwidth: h.Bandwidth, Joined: h.Joined, State: state, LastSeen: w.At, Facts: w.Facts,
		Labels: h.Labels, DrainsNext: l.waveOf(h.Name), Reasons: l.hostReasons(h, now),
	}
}

// workloadNow joins a workload's record with what its owner last said.
func (l *lead) workloadNow(w record.Workload, now time.Time) api.Workload {
	st, why := l.statusNow(w, now)
	st.Name, st.Spec, st.Epoch, st.Migration = w.Name, w.Spec, w.Epoch, w.Migration
	out := api.Workload{Name: w.Name, Spec: w.Spec, Owner: w.Owner, Epoch: w.Epoch, Migration: w.Migration, Created: w.Created, Status: st, Reasons: why,
		Labels: w.Labels, Protection: w.Protection, Recovery: w.Recovery, Group: w.Group, Drained: w.Drained}
	if w.Migration == "" {
		out.Copies = l.presence.copies(w.Name, w.Owner)
	} else {
		out.Reasons = append(out.Reasons, l.drivers.Live(w.Migration).Waits...)
	}
	out.Lease, out.Reasons = w.Lease, append(l.leaseReasons(w, now), out.Reasons...)
	if out.Newest = l.presence.newestPoint(w); w.Protection != nil && !w.Ended() {
		out.Reasons = append(out.Reasons, l.pointReasons(w, st, out.Newest, now)...)
	}
	return out
}

// statusNow returns how a workload is, and why it is not as it should be.
func (l *lead) statusNow(w record.Workload, now time.Time) (st workload.Status, why []reason.Reason) {
	host := l.presence.of(w.Owner)
	st, said := l.presence.status(w.Owner, w.Name)
	if said = said && st.Epoch == w.Epoch; !said {
		st = workload.Status{}
	}
	switch {
	case w.Life == record.Exited:
		st.State, st.ExitCode, st.Signal, st.Exited = workload.Exited, w.ExitCode, w.Signal, w.ExitedAt
	case w.Life == record.Lost:
		st.State, st.Exited, why = workload.Lost, w.ExitedAt, append(why, l.orRecover(w, lost(w)))
		if left, _ := l.presence.status(w.Owner, w.Name); left.State == workload.Fenced {
			why = []reason.Reason{takenForDead(w)}
		}
	case l.presence.silent(w.Owner, now):
		st.State, why = workload.Silent, append(why, l.orRecover(w, l.presence.whySilent(w.Owner)))
	case said:
		why = troubleOf(w, st)
	case w.Life == record.Starting:
		st.State, why = workload.Starting, append(why, unconfirmed(w))
	case w.Migration == "" && host.At.Sub(w.Since) > life.Late:
		st.State, why = workload.Lost, append(why, missing(w))
	default:
		st.State = workload.Running
	}
	return st, why
}

// awake returns a host's worker, or errs.Unavailable if the host is silent.
func (c *Coordinator) awake(l *lead, host string) (workerapi.Worker, error) {
	h, err := c.hostRecord(host)
	if err != nil {
		return nil, err
	}
	if l.presence.doubled(host) {
		why := twoMachines(host)
		return nil, errs.New(errs.Unavailable, "%s", why.Text).WithNext("%s", why.Command)
	}
	if l.presence.silent(host, time.Now()) {
		return nil, errs.New(errs.Unavailable, "host %s has been silent for %s", host, silence).WithNext(seeWorker)
	}
	return c.worker(h), nil
}
