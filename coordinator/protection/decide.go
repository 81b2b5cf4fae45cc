package protection

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"drover/coordinator/record"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

const (
	// replaceAfter is how long a point host may be silent before another host takes its place.
	replaceAfter = time.Minute
	// settled is how long after an order a host's report may still predate it.
	settled = 3 * time.Second
)

// View is the input of Next.
type View struct {
	Now       time.Time
	Signer    string // fingerprint of the key that signs permits
	Workloads map[string]record.Workload
	Hosts     map[string]Host
	// Status holds each owner's report on its workload at the current epoch.
	Status map[string]workload.Status
	Told   map[string]Order // by workload: the last order that its owner has taken from this leader
	// Refused lists, by workload and host, the hosts that could not restore it.
	Refused map[string]map[string]Refusal
	// RecoveryKey is the record's.
	RecoveryKey recoverykey.Public
	// Discards are the record's orders to drop points.
	Discards []record.Discard
}

// Refusal is the doctor's reason why a host could not restore a workload, and the fix.
type Refusal struct {
	Why, Mend string
	Stores    bool // it cannot even store the points; Why then continues the host's name
}

// Host is a cluster member with its last report.
type Host struct {
	Name, Address string
	Cordoned      bool
	Heard         time.Time     // last report to this leader, or zero
	Silent        time.Duration // how long it has been silent, or 0
	TooOld        bool          // it gets no orders until it is upgraded
	CRIU          string        // its version, "" if unknown
	DiskFree      int64
	Full          bool // it accepts points of no more workloads
	Points        []workerapi.KeptPoints
	// NeededForMajority says that the coordinators have no majority without its machine.
	NeededForMajority bool
}

// Order tells a workload's owner which points to take and where to send them.
type Order struct {
	Owner   string
	Epoch   migration.Epoch
	Every   time.Duration
	Keep    retention.Rule
	Hold    bool             // the output waits for the points
	With    []string         // workloads whose points are of the same instants
	To      []workerapi.Peer // the point hosts
	Offsite *workerapi.Offsite
	Signer  string    // of the permits
	At      time.Time // when it was sent
	Until   time.Time // when the permits expire
	Wraps   [32]byte  // see View.wraps
	// Doubtful says that a later order has failed, which the owner may follow all the same.
	Doubtful bool
}

// same says whether two orders ask for the same.
func (o Order) same(p Order) bool {
	return o.Offsite.Same(p.Offsite) && o.Owner == p.Owner && o.Epoch == p.Epoch && o.Every == p.Every && o.Signer == p.Signer && o.Wraps == p.Wraps &&
		slices.Equal(o.Keep, p.Keep) && slices.Equal(o.To, p.To) && slices.Equal(o.With, p.With) && o.Hold == p.Hold
}

// keeps says whether a host is one of the order's point hosts.
func (o Order) keeps(host string) bool {
	return slices.ContainsFunc(o.To, func(p workerapi.Peer) bool { return p.Host == host })
}

// Hosts returns the names of the point hosts.
func (o Order) Hosts() (names []string) {
	for _, to := range o.To {
		names = append(names, to.Host)
	}
	return names
}

// Kind is the type of a Call.
type Kind string

const (
	Begin Kind = "protect"     // take points, as Order says
	End   Kind = "unprotect"   // take no more
	Drop  Kind = "drop points" // remove those that it keeps
	Move  Kind = "move points" // send those that it keeps to another host
	Note  Kind = "note points" // no request to a host, but a change of the record
)

// Call identifies a request to one host about one workload.
type Call struct {
	Do       Kind
	Host     string
	Workload string
}

// Action is a Call with its arguments.
type Action struct {
	Call
	Order Order           // of Begin
	To    workerapi.Peer  // of Move
	Epoch migration.Epoch // of Move: no point is newer
	Copy  bool            // of Move: the points stay where they are, too
	// Change is that of Note. For Begin it is the order to record first, or nil if the record has it.
	Change record.Change
}

// Early reports whether some hosts have not had time to report their points to this leader.
func (v View) Early() bool {
	for _, h := range v.Hosts {
		if h.Heard.IsZero() && h.Silent == 0 {
			return true
		}
	}
	return false
}

// Next returns the orders to send now, and a reason for each workload with too few point hosts. It is deterministic.
func Next(v View) (actions []Action, short map[string]reason.Reason) {
	short = map[string]reason.Reason{}
	held, ordered := v.explained(), map[string]Order{}
	for _, name := range slices.Sorted(maps.Keys(v.Workloads)) {
		w := v.Workloads[name]
		switch {
		case w.Protection == nil && (v.takesPoints(name) || v.Status[name].Pinned && !v.recoverable(name)):
			actions = append(actions, Action{Call: Call{End, w.Owner, name}})
		case w.Protection != nil && w.Life == record.Started && w.Migration == "":
			hosts, why := v.PointHosts(w)
			if why.Code != "" {
				short[name] = why
			}
			if order := v.order(w, hosts); v.due(w, order) {
				ordered[name] = order
				actions = append(actions, Action{Call: Call{Begin, w.Owner, name}, Order: order, Change: v.toRecord(w, order)})
			} else if len(hosts) == 0 && !order.Hold && v.Status[name].OutputHeld { // a Begin would let it pass, but needs a host
				actions = append(actions, Action{Call: Call{End, w.Owner, name}})
			}
		}
		if change, ok := v.note(w, held[name]); ok {
			actions = append(actions, Action{Call: Call{Note, "", name}, Change: change})
		}
	}
	for _, d := range v.Discards {
		if v.carriedOut(d) {
			actions = append(actions, Action{Call: Call{Note, d.Host, d.Name}, Change: record.PointsDiscard{Discard: d, Done: true}})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.Hosts)) {
		for _, kept := range v.Hosts[name].Points {
			if v.Hosts[name].Silent > 0 || ordered[kept.Workload].keeps(name) { // it would lose the order's first point too
				continue
			}
			if v.useless(name, kept) {
				actions = append(actions, Action{Call: Call{Drop, name, kept.Workload}})
			} else if to, ok := v.heir(name, kept); ok && v.expects(to.Host, kept) {
				stay := v.mayBeLost(v.Workloads[kept.Workload])
				actions = append(actions, Action{Call: Call{Move, name, kept.Workload}, To: to, Epoch: kept.Epoch, Copy: stay})
			}
		}
	}
	return actions, short
}

// expects reports whether the record has announced that a host may get these points.
func (v View) expects(host string, kept workerapi.KeptPoints) bool {
	on := v.Workloads[kept.Workload].Points.On(host)
	return on.Host != "" && !record.Store{Epoch: kept.Epoch, Order: kept.Order}.After(on.Epoch, on.Order)
}

// toRecord returns what must be recorded before a workload's owner gets an order, or nil.
func (v View) toRecord(w record.Workload, order Order) record.Change {
	var follows uint64
	if said := v.Status[w.Name].Points; said != nil {
		follows = said.Order
	}
	if w.Points.Names(w.Epoch, order.Hosts()) && follows <= w.Points.Order {
		return nil
	}
	return record.PointsOrder{Name: w.Name, Epoch: w.Epoch, Hosts: order.Hosts(), Above: follows}
}

// recoverable reports whether a responding host stores points of a workload. As long as one does, the workload's
// service stays pinned, so that a boot cannot start it beside a recovered copy.
func (v View) recoverable(name string) bool {
	for _, h := range v.Hosts {
		if h.Silent == 0 && slices.ContainsFunc(h.Points, func(k workerapi.KeptPoints) bool { return k.Workload == name }) {
			return true
		}
	}
	return false
}

// takesPoints says whether the owner of a workload has said that it takes points, or has been told to.
func (v View) takesPoints(name string) bool {
	st, said := v.Status[name]
	_, told := v.Told[name]
	return said && (st.Points != nil || st.OutputHeld || told)
}

func (v View) order(w record.Workload, hosts []Host) Order {
	o := Order{Owner: w.Owner, Epoch: w.Epoch, Every: w.Protection.Every, Keep: w.Protection.Keep, Signer: v.Signer}
	o.With, _ = v.together(w)
	o.Offsite = w.Protection.Offsite
	o.Hold, o.Wraps = w.Protection.HoldOutput, v.wraps(w)
	for _, h := range hosts {
		o.To = append(o.To, workerapi.Peer{Host: h.Name, Address: h.Address})
	}
	return o
}

// due reports whether an order must be sent to a workload's owner: it has changed, its permits expire soon, or the
// owner's worker was restarted or follows another one.
func (v View) due(w record.Workload, order Order) bool {
	owner, st := v.Hosts[w.Owner], v.Status[w.Name]
	if owner.Heard.IsZero() || owner.Silent > 0 || st.State != workload.Running || len(order.To) == 0 {
		return false
	}
	if slices.ContainsFunc(order.To, func(to workerapi.Peer) bool { _, has := foreign(v.Hosts[to.Host], w); return has }) {
		return false // those of a removed workload go first
	}
	told := v.Told[w.Name]
	if v.toRecord(w, order) != nil || order.Hold && !w.Output.Names(order.Hosts()) { // as after a migration that was rolled back
		return true
	}
	outdated := st.Points == nil || st.Points.Order != 0 && w.Points != nil && st.Points.Order != w.Points.Order
	forgotten := outdated && owner.Heard.Sub(told.At) > settled
	return !order.same(told) || told.Doubtful || forgotten || told.Until.Sub(v.Now) < told.Until.Sub(told.At)/3
}

// longest returns how long a rule may keep a point that is not the newest.
func longest(r retention.Rule) (most time.Duration) {
	for _, p := range r {
		length := float64(max(p.Count, 1)) * float64(p.For)
		if length >= math.MaxInt64 {
			return math.MaxInt64
		}
		most = max(most, time.Duration(length))
	}
	return most
}

// tooFew says that too few hosts can keep a workload's points, and what to do: fix, unless it is "".
func tooFew(w record.Workload, have int, not []string, fix string) reason.Reason {
	text := "no host can keep restore points of " + w.Name
	if have > 0 {
		text = fmt.Sprintf("%d of %d hosts can keep restore points of %s", have, w.Protection.Copies, w.Name)
	}
	for i, why := range not {
		text += map[bool]string{true: ": ", false: "; "}[i == 0] + why
	}
	why := reason.New(reason.NoHostForPoints, "%s", text)
	if fix != "" {
		return why.WithCommand("%s; then drover protect %s again", fix, w.Name)
	}
	if slices.Equal(w.Protection.To, []string{w.Owner}) {
		return why.WithCommand("its --to allows no other host; name one: drover protect %s --to HOST", w.Name)
	}
	return why.WithCommand("uncordon a host, bring a silent one back, let another join, or name others: drover protect %s --to HOST", w.Name)
}
