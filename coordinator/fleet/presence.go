package fleet

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Silence is how long a host may say nothing before it counts as silent.
const Silence = 5 * time.Second

// maxSilences is how many ended silences a leader remembers.
const maxSilences = 200

// presence holds the hosts' reports to this leader. It is not replicated: a new leader receives all of it again within
// a second.
type presence struct {
	Since time.Time // start of the leadership; silence is counted from then
	mu    sync.Mutex
	said  map[string]Report // by host
	// trees indexes the reported statuses by workload and host, to avoid scanning all reports.
	trees map[string]map[string]*workload.Status
	// points indexes the reported restore points in the same way.
	points    map[string]map[string]workerapi.KeptPoints
	instances map[string]*instances // by host
	// taking lists, by host, the workloads for which the host reports taking points, pinning a service or holding output.
	taking map[string][]string
	// answers overrule heartbeats, by host and workload; see answers.go.
	answers   map[string]map[string]answer
	questions atomic.Uint64
	silences  []api.Silence
}

// Report is a host's latest report.
type Report struct {
	Facts workerapi.HostFacts
	At    time.Time // of its last heartbeat
	names []string  // of the workloads of which it has said something
	// Trees are the statuses in the last heartbeat. Pulse is the heartbeat's ID if it came as an api.Pulse. The next
	// pulse carries only the differences from Trees.
	Trees []workload.Status
	Pulse uint64
}

func newPresence(now time.Time) *presence {
	return &presence{Since: now, said: map[string]Report{}, trees: map[string]map[string]*workload.Status{},
		points: map[string]map[string]workerapi.KeptPoints{}, instances: map[string]*instances{},
		taking: map[string][]string{}, answers: map[string]map[string]answer{}}
}

// Hear replaces a host's report with a heartbeat. It refuses the heartbeat if two machines report under the host's
// name. settled is true if the report is trusted enough to record a tree's exit.
func (p *presence) Hear(hb api.Heartbeat, pulse uint64, at time.Time) (settled bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	host := hb.Facts.Name
	if p.instances[host] == nil {
		p.instances[host] = &instances{}
	}
	settled = p.instances[host].hear(hb.Facts, at)
	if p.instances[host].distrust() > 0 {
		why := twoMachines(host)
		return false, errs.New(errs.Conflict, "%s", why.Text).WithNext("%s", why.Command)
	}
	if last := p.said[host].At; !last.IsZero() && at.Sub(last) > Silence {
		p.silences = append(p.silences, api.Silence{Host: host, From: last.UTC(), Until: at.UTC()})
		p.silences = p.silences[max(0, len(p.silences)-maxSilences):]
	}
	w := Report{Facts: hb.Facts, At: at, names: make([]string, len(hb.Workloads)), Trees: hb.Workloads, Pulse: pulse}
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

// Silences returns the latest silences that have ended, the oldest first.
func (p *presence) Silences() []api.Silence {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.silences)
}

// doubled reports whether two machines report under a host's name.
func (p *presence) doubled(host string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.instances[host]
	return s != nil && s.distrust() > 0
}

// Boot returns a host's boot id if only one machine has reported under its name for a while, and otherwise "".
func (p *presence) Boot(host string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.instances[host]; s != nil && s.distrust() == 0 && s.now.boot == s.believed {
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

func (p *presence) Report(host string) Report {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.said[host]
}

func (p *presence) Forget(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetLocked(host)
	delete(p.instances, host)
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

// Silent reports whether the host's heartbeat is overdue, or cannot be trusted.
func (p *presence) Silent(host string, now time.Time) bool { return p.SilentFor(host, now) > 0 }

// SilentFor returns how long a host has been silent, 0 if it is not.
func (p *presence) SilentFor(host string, now time.Time) time.Duration {
	last := p.Report(host).At
	if last.IsZero() {
		last = p.Since
	}
	switch d := now.Sub(last); {
	case p.doubled(host):
		return max(d, Silence)
	case d > Silence:
		return d
	}
	return 0
}

// Status is what the host last said of a workload.
func (p *presence) Status(host, name string) (workload.Status, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if st := p.trees[name][host]; st != nil {
		return *st, true
	}
	return workload.Status{}, false
}

// Fenced returns the workloads of which a host has reported a fenced tree.
func (p *presence) Fenced(host string) (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range p.said[host].names {
		if st := p.trees[name][host]; st != nil && st.State == workload.Fenced {
			names = append(names, name)
		}
	}
	return names
}

// Copies returns what hosts other than the owner have reported of a workload, by host.
func (p *presence) Copies(name, owner string) (out []api.Copy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, st := range p.trees[name] {
		if host != owner {
			out = append(out, api.Copy{Host: host, State: st.State, Epoch: st.Epoch, KeptUntil: st.KeptUntil})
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

// AnyPoints says whether any host keeps restore points, or takes some.
func (p *presence) AnyPoints() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.points)+len(p.taking) > 0
}

// TakingPoints returns the workloads for which any host reports that it takes restore points, or has pinned their
// services.
func (p *presence) TakingPoints() (names []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, some := range p.taking {
		names = append(names, some...)
	}
	return names
}

// NewestPoint returns a workload's newest restore point that would survive the loss of its host, or nil if no host has
// reported one.
func (p *presence) NewestPoint(w record.Workload) *api.NewestPoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out *api.NewestPoint
	var verified time.Time
	for host, kept := range p.points[w.Name] {
		if !w.Explains(host, kept) || host == w.Owner && !w.Ended() {
			continue
		}
		if kept.Verified.After(verified) {
			verified = kept.Verified
		}
		switch {
		case out == nil || kept.Compare(workerapi.KeptPoints{Epoch: out.Epoch, Number: out.Number, Newest: out.Time}) > 0:
			out = &api.NewestPoint{Time: kept.Newest, Epoch: kept.Epoch, Number: kept.Number, Hosts: []string{host}}
		case kept.Newest.Equal(out.Time):
			out.Hosts = append(out.Hosts, host)
		}
	}
	if out != nil {
		slices.Sort(out.Hosts)
		out.Verified = verified
	}
	return out
}

// CanFailOver reports whether a host other than its owner answers, and has a restore point of a workload.
func (p *presence) CanFailOver(w record.Workload, now time.Time) bool {
	return slices.ContainsFunc(p.PointHosts(w.Name), func(host string) bool {
		return host != w.Owner && w.Explains(host, p.Kept(host, w.Name)) && !p.Silent(host, now)
	})
}

// PointHosts returns the hosts that report restore points of a workload, sorted by name.
func (p *presence) PointHosts(name string) (hosts []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host := range p.points[name] {
		hosts = append(hosts, host)
	}
	slices.Sort(hosts)
	return hosts
}

// Kept returns what a host has last reported of its restore points under a name, or the zero value.
func (p *presence) Kept(host, name string) workerapi.KeptPoints {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.points[name][host]
}

// SeeWorker is the advice for a silent host.
const SeeWorker = "see that its worker runs: systemctl status drover-worker"

// WayOut returns the advice for a silent host that may never return.
func WayOut(host string) string {
	return SeeWorker + "; if the machine is off for good: drover rm host/" + host + " --off"
}

// WhySilent says since when a host has not been heard of. A new leader has heard of none before it began to lead.
func (p *presence) WhySilent(host string) reason.Reason {
	why := reason.New(reason.HostSilent, "host %s has not been heard of", host).WithCommand("%s", WayOut(host))
	if p.doubled(host) {
		why = twoMachines(host)
	}
	if why.Since = p.Report(host).At; why.Since.IsZero() {
		why.Since = p.Since
	}
	return why
}

// LastFacts returns what a host has last reported of itself.
func (p *presence) LastFacts(host string) workerapi.HostFacts { return p.Report(host).Facts }
