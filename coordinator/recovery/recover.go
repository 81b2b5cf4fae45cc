package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// Recovery is a leader's recoveries and leases.
type Recovery struct {
	// Archive finds off-site points. Set it before the first call.
	Archive *Archive

	node       *node.Node
	members    *members.Members
	fleet      *fleet.Fleet
	status     *status.Status
	lifecycle  *services.Services
	protection *protection.Protector

	leases     *leases
	guarantors guarantors
	room       *room
	sets       node.Claims // of which a member is being recovered
	learning   node.Claims // hosts whose confirmations of leases are being recorded
}

// New returns the Recovery for a new leadership term.
func New(
	n *node.Node, mb *members.Members, f *fleet.Fleet, v *status.Status, l *services.Services, pr *protection.Protector,
	term uint64,
) *Recovery {
	return &Recovery{
		node: n, members: mb, fleet: f, status: v, lifecycle: l, protection: pr,
		leases: newLeases(term), guarantors: guarantors{node: n, fleet: f, term: term}, room: newRoom(f),
	}
}

// Run renews leases and recovers workloads automatically, until ctx is done.
func (rc *Recovery) Run(ctx context.Context) {
	node.RunAll(ctx, rc.checkMajorities, rc.recoverAutomatically)
}

// recoverOnce is one attempt of Recover. unrestorable is api.Recovery.Unrestorable.
func (rc *Recovery) recoverOnce(ctx context.Context, name string, o api.RecoverOptions, unrestorable string) (api.Recovered, error) {
	var out api.Recovered
	if err := o.Check(); err != nil {
		return out, err
	}
	if err := rc.node.Fresh(ctx); err != nil { // a deposed leader's record may name an old owner
		return out, err
	}
	release, err := rc.lifecycle.Starting(name)
	if err != nil {
		return out, err
	}
	defer release()
	w, err := rc.node.Workload(name)
	if err != nil {
		return out, err
	}
	if rc.recovered(w, o) {
		out.Workload, err = rc.lifecycle.Current(ctx, name)
		out.Recovery, out.Already = *w.Recovery, true
		return out, err
	}
	if o.To == "" {
		o.To = rc.hostOfSet(w, o.Off)
	}
	point, vouched, err := rc.mayRecoverSoon(ctx, &w, o)
	if err != nil {
		return out, err
	}
	others := rc.downWith(w, point, o)
	placed, leave, err := rc.placeSoon(ctx, arrival{
		all: append([]record.Workload{w}, others...), point: point, to: o.To, filesOnly: o.FilesOnly,
		rank: func(host string) int64 { return rc.rank(w, host) },
	})
	if err != nil {
		return out, err
	}
	defer leave()
	if placed.Host != point.Host {
		there := o
		there.To = placed.Host
		if _, vouched, err = rc.mayRecoverSoon(ctx, &w, there); err != nil {
			return out, err
		}
		point = placed
	}
	return rc.recoverSet(ctx, member{Workload: w, point: point, vouched: vouched, unrestorable: unrestorable}, others, o)
}

// mayRecoverSoon is mayRecover, but waits for the record if the tree has only just ended. It then updates w.
func (rc *Recovery) mayRecoverSoon(ctx context.Context, w *record.Workload, o api.RecoverOptions) (api.Point, bool, error) {
	point, vouched, err := rc.mayRecover(ctx, *w, o)
	if errors.Is(err, errEndUnrecorded) && rc.awaitEnd(ctx, w) {
		return rc.mayRecover(ctx, *w, o)
	}
	return point, vouched, err
}

// errEndUnrecorded means that the owner knows that a tree has ended, but the record will learn it only from the next
// heartbeat.
var errEndUnrecorded = errors.New("the record has not learned it yet")

// awaitEnd waits until the record has the end of w's tree, and updates w. It returns false if that takes too long.
func (rc *Recovery) awaitEnd(ctx context.Context, w *record.Workload) bool {
	// A host that has just booted needs a heartbeat to be heard, and then SettledAfter to be believed.
	ctx, cancel := context.WithTimeout(ctx, fleet.Silence+fleet.SettledAfter)
	defer cancel()
	return wait.Until(ctx, 50*time.Millisecond, func() bool {
		now, err := rc.node.Workload(w.Name)
		if err != nil || !now.Ended() {
			return false
		}
		*w = now
		return true
	})
}

// mayRecover returns the restore point to recover a workload from, or an error if it must not be recovered. vouched is
// true if the only evidence that its host is off is the caller's declaration.
func (rc *Recovery) mayRecover(
	ctx context.Context, w record.Workload, o api.RecoverOptions,
) (point api.Point, vouched bool, err error) {
	if vouched, err = rc.isGone(ctx, w, o); err != nil {
		return point, vouched, err
	}
	if point, err = rc.chooseAnywhere(ctx, w, o); err != nil {
		return point, vouched, err
	}
	to := cmp.Or(o.To, point.Host)
	if vouched {
		if err := rc.addressSilent(ctx, w, to); err != nil {
			return point, vouched, err
		}
	}
	gone := w
	gone.Life, gone.Recovery, gone.End = record.Lost, nil, nil // the evidence for the loss is already checked
	return point, vouched, rc.lifecycle.NoOther(ctx, gone, to)
}

// addressSilent refuses if another machine still answers at a workload's address. The restore checks that too, but by
// then the workload has been taken from its owner, which fences a healthy tree.
func (rc *Recovery) addressSilent(ctx context.Context, w record.Workload, from string) error {
	host, err := rc.fleet.Awake(from)
	if err != nil || w.Spec.Address == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	holder, err := host.Holder(ctx, w.Name, workerapi.Address{Address: w.Spec.Address, Link: w.Spec.Link, Network: w.Spec.Network})
	switch {
	case errs.KindOf(err) == errs.Refused: // an address that cannot be asked for
		rc.node.Log.Warn("only the operator's word says that nobody has the address", "workload", w.Name, "error", err)
	case err != nil:
		return errs.New(errs.KindOf(err), "ask %s whether %s still answers at its address: %w", from, w.Name, err).
			WithNext("repeat the command, or choose another host with --to")
	case holder != "" && holder != workload.ThisHost:
		return notOff(w, w.Owner, holder)
	}
	return nil
}

// notOff returns the error for a host that was declared off, but still answers at its workload's address.
func notOff(w record.Workload, host, holder string) error {
	address, _, _ := strings.Cut(w.Spec.Address, "/")
	return errs.New(errs.Refused, "host %s is not off: %s still answers at %s, the address of %s", host, holder, address,
		w.Name).
		WithNext("switch %s off, or pull its network cables, and repeat the command; if the address has gone to another "+
			"machine, give that one another", host)
}

// recovered reports whether a workload is running after a recovery that matches o.
func (rc *Recovery) recovered(w record.Workload, o api.RecoverOptions) bool {
	r := w.Recovery
	if r == nil || w.Life != record.Started || w.Epoch != r.Epoch || w.Migration != "" ||
		rc.fleet.Silent(w.Owner, time.Now()) {
		return false
	}
	later := o.Point.Sub(r.Point)                              // of points in the same second
	withSet := r.Asked && w.SetName() != "" && o.Off == r.From // the same request for another member has recovered it
	return (o.To == "" || o.To == r.To) && (o.Off == "" || o.Off == r.From) &&
		(o.Point.IsZero() || later >= 0 && (later < time.Second || withSet))
}

// isGone returns nil if the workload cannot be running on its owner: the host has reported the tree's end, or the
// caller declares the host off. vouched is true if that declaration is the only evidence.
func (rc *Recovery) isGone(
	ctx context.Context, w record.Workload, o api.RecoverOptions,
) (vouched bool, err error) {
	_, unknown := rc.node.Host(w.Owner)
	now := time.Now()
	silent := unknown == nil && rc.fleet.Silent(w.Owner, now)
	switch proof, err := protection.ProofOf(w, silent, o.Off); {
	case errs.KindOf(err) == errs.Refused && (!o.Point.IsZero() || o.To != "" || o.FilesOnly): // the command that err suggests would omit these options
		return false, errs.New(errs.Refused, "%w", err).
			WithNext("switch %s off, or cut it off for good, and repeat the command with --off %[1]s --reason TEXT", w.Owner)
	case err != nil:
		return false, err
	case proof == protection.Ended:
		return false, nil
	case proof == protection.Lives:
		err := rc.livesOn(ctx, w, o)
		if errs.KindOf(err) == errs.Conflict || o.Off == "" || !rc.fleet.FallsSilent(ctx, w.Owner) {
			return false, err
		}
		now = time.Now()
	}
	if err := rc.fleet.IsOff(ctx, w.Owner); err != nil {
		return true, err
	}
	return true, protection.SendsPoints(w, rc.fleet.NewestPoint(w), rc.fleet.SilentFor(w.Owner, now), now)
}

// livesOn returns the error that explains why a workload cannot be recovered while its owner still sends heartbeats.
func (rc *Recovery) livesOn(ctx context.Context, w record.Workload, o api.RecoverOptions) error {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	state, err := rc.fleet.StateOn(ctx, w.Owner, w.Name)
	switch {
	case err != nil && errs.KindOf(err) != errs.NotFound:
		return errs.New(errs.KindOf(err), "host %s does not answer, but was up a moment ago: %w", w.Owner, err).
			WithNext("see that it is off, and try again in %s with --off %s --reason TEXT", fleet.Silence, w.Owner)
	case err != nil && w.Life == record.Started:
		why := status.Missing(w)
		return errs.New(errs.Conflict, "%s", why.Text).
			WithNext("look on %s whether it runs; if not, switch %[1]s off and try again with --off %[1]s --reason TEXT", w.Owner)
	case err != nil, fleet.Ended(state):
		return errs.New(errs.Unavailable, "%s has ended on %s: %w", w.Name, w.Owner, errEndUnrecorded).
			WithNext("try again in %s", fleet.Silence)
	}
	lives := errs.New(errs.Conflict, "%s is %s on %s: there is nothing to recover", w.Name, state, w.Owner)
	if _, err := rc.chooseFor(ctx, w, o); err != nil { // do not advise stopping a workload that could not be recovered
		return lives.WithNext("nor could it go back: %s", err)
	}
	return lives.WithNext("drover drill %s rehearses a recovery; to go back to the restore point: %s, "+
		"then repeat this command", w.Name, state.HowToStop(w.Name))
}

// ChoosePoint returns the restore point that o asks for, on the host that is best for it.
func (rc *Recovery) ChoosePoint(
	ctx context.Context, w record.Workload, o api.RecoverOptions,
) (api.Point, error) {
	if o.To != "" {
		if _, err := rc.fleet.Awake(o.To); err != nil {
			return api.Point{}, err
		}
	}
	return rc.chooseAmong(ctx, w, o, rc.protection.PointsOf(ctx, []record.Workload{w}))
}

// ChooseWithoutOwner returns the restore point that a recovery would use if the workload's host were lost now.
func (rc *Recovery) ChooseWithoutOwner(ctx context.Context, w record.Workload, o api.RecoverOptions) (api.Point, error) {
	all := rc.protection.PointsOf(ctx, []record.Workload{w})
	had := len(all.Points)
	all.Points = slices.DeleteFunc(all.Points, func(p api.Point) bool { return p.Host == w.Owner })
	if had > 0 && len(all.Points)+len(all.Unheard) == 0 {
		return api.Point{}, errs.New(errs.NotFound, "no host but its own, %s, keeps a restore point of %s", w.Owner, w.Name).
			WithNext("drover show %s", w.Name)
	}
	return rc.chooseAmong(ctx, w, o, all)
}

func (rc *Recovery) chooseAmong(ctx context.Context, w record.Workload, o api.RecoverOptions, all api.PointList) (api.Point, error) {
	if len(all.Points) == 0 {
		return api.Point{}, noPoints(w, all.Unheard)
	}
	best, err := protection.ChoosePoint(w, rc.ofOneInstant(ctx, all.Points), o, func(host string) int64 {
		return rc.preference(rc.room, w, host)
	})
	if err != nil {
		return best, err
	}
	return best, rc.protection.NoNewer(w, best, o, all.Unheard)
}

func noPoints(w record.Workload, unheard []string) error {
	if len(unheard) > 0 {
		return errs.New(errs.Unavailable, "the restore points of %s are on %s, and no host that has one answers",
			w.Name, strings.Join(unheard, ", ")).WithNext(fleet.SeeWorker)
	}
	return errs.New(errs.NotFound, "no host keeps a restore point of %s", w.Name).
		WithNext("only %s has its data: drover explain %s says what is known of it there", w.Owner, w.Name)
}

// ofOneInstant drops the points that should share their instant with other workloads but are not known to; see
// protection.OneInstant.
func (rc *Recovery) ofOneInstant(ctx context.Context, points []api.Point) []api.Point {
	var others []record.Workload
	for _, p := range points {
		for _, name := range p.With {
			other, err := rc.node.Workload(name)
			if err == nil && p.Apart && !slices.ContainsFunc(others, func(w record.Workload) bool { return w.Name == name }) {
				others = append(others, other)
			}
		}
	}
	if len(others) == 0 {
		return points
	}
	theirs := rc.protection.PointsOf(ctx, others)
	return protection.OneInstant(points, theirs.Points, rc.node.View().Workloads) // the record shows the point of a member that was recovered meanwhile
}

// notBackAt returns the workloads that have a restore point of the same instant but were not recovered from it. last is
// the previous recovery. If that used the same instant, the workloads recovered then have run on since, and count too.
func (rc *Recovery) notBackAt(p api.Point, last *api.Recovery) (names []string) {
	if last != nil && last.Point.Equal(p.Time) {
		return p.With
	}
	for _, name := range p.With {
		w, err := rc.node.Workload(name)
		if r := w.Recovery.Stands(); err == nil && (r == nil || !r.Point.Equal(p.Time)) {
			names = append(names, name)
		}
	}
	return names
}

// earlierNote tells the person who has recovered a workload of the point in r.Earlier. It returns "" if there is none.
func earlierNote(name string, r api.Recovery) string {
	if r.Earlier.IsZero() {
		return ""
	}
	at := r.Earlier.UTC().Format(time.RFC3339Nano)
	return "this point is from after a fresh start; the last point before that start, from " + at +
		", may have data that it lacks; to go back there: drover stop " + name + ", then drover recover " + name + " --point " + at
}
