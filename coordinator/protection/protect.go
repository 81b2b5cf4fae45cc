package protection

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/moves"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/protocol"
)

// Protector gives a leader's orders about restore points.
type Protector struct {
	node    *node.Node
	members *members.Members
	fleet   *fleet.Fleet
	status  *status.Status
	moves   *moves.Moves

	protections protections
	losses      sync.Map // see noteLosses
}

// New returns the Protector for a new leadership term.
func New(n *node.Node, mb *members.Members, f *fleet.Fleet, v *status.Status, mv *moves.Moves) *Protector {
	return &Protector{node: n, members: mb, fleet: f, status: v, moves: mv}
}

// Protect configures the restore points of a live workload.
func (pr *Protector) Protect(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	if err := p.Check(); err != nil {
		return api.Workload{}, err
	}
	if len(p.With) > api.PreviousMaxWith && pr.node.Level() < protocol.Current {
		return api.Workload{}, node.UpgradeUnfinished(fmt.Sprintf("protecting more than %d services together", api.PreviousMaxWith+1))
	}
	w, err := pr.node.Workload(name)
	switch {
	case err != nil:
		return api.Workload{}, err
	case w.Ended():
		return api.Workload{}, errs.New(errs.Conflict, "%s is %s: there is nothing to protect", name, w.Life).
			WithNext("drover show %s", name)
	case w.Spec.Traits().Transient:
		return api.Workload{}, errs.New(errs.Refused, "%s is a container of a pod, and a service only while that moves", name).WithNext("see docs/kubernetes.md")
	}
	pr.protections.again(name) // the cause of an earlier refusal may have been fixed
	if w.Protection != nil && w.Protection.Same(p) {
		return pr.status.Workload(ctx, name)
	}
	if _, err := pr.fleet.Awake(w.Owner); err != nil {
		return api.Workload{}, err
	}
	if onlySwitchesOff(w.Protection, p) { // the remedy for a blocked or frozen workload must not need a point host
		if err := pr.node.Record(ctx, record.WorkloadProtect{Name: name, Protection: &p}); err != nil {
			return api.Workload{}, err
		}
		return pr.status.Workload(ctx, name)
	}
	if err := pr.fleet.RefuseTooOld(w.Owner); err != nil {
		return api.Workload{}, err
	}
	was := w
	w.Protection = &p
	pr.members.Status(ctx, nil) // the coordinators say on which machines they run
	if err := w.Spec.MayHoldOutput(); err != nil && p.HoldOutput {
		return api.Workload{}, err
	}
	others, err := pr.sharing(w, p)
	if err != nil {
		return api.Workload{}, err
	}
	if err := pr.findPointHosts(ctx, append([]record.Workload{w}, others...)); err != nil {
		for _, host := range p.To { // a mistyped name is the likelier cause
			if _, unknown := pr.node.Host(host); unknown != nil {
				return api.Workload{}, unknown
			}
		}
		return api.Workload{}, err
	}
	if err := pr.survivesOneMachine(was, append([]record.Workload{w}, others...)); err != nil {
		return api.Workload{}, err
	}
	if err := pr.mayCopyOffsite(ctx, w); err != nil {
		return api.Workload{}, err
	}
	if err := pr.node.Record(ctx, record.WorkloadProtect{Name: name, Protection: &p}); err != nil {
		return api.Workload{}, err
	}
	protected, err := pr.status.Workload(ctx, name)
	for _, member := range append([]string{name}, p.With...) {
		protected.Losses = append(protected.Losses, pr.takeLosses(member)...)
	}
	return protected, err
}

// onlySwitchesOff reports whether p differs from old at most by having no held output or no lease. old may be nil.
func onlySwitchesOff(old *api.Protection, p api.Protection) bool {
	if old == nil {
		return false
	}
	p.HoldOutput = p.HoldOutput || old.HoldOutput
	if p.Lease == 0 {
		p.Lease, p.OrFilesOnly = old.Lease, old.OrFilesOnly
	}
	return old.Same(p)
}

// Unprotect ends a workload's protection. Its points are deleted unless they may be its only copy.
func (pr *Protector) Unprotect(ctx context.Context, name string) (api.Workload, error) {
	w, err := pr.node.Workload(name)
	unordered := len(w.Points.All()) > 0 && !w.Points.Unwanted // points without an order to drop them, as after a rebuild
	if err == nil && (w.Protection != nil || w.ProtectionDue || unordered) {
		err = pr.node.Record(ctx, record.WorkloadProtect{Name: name})
	}
	if err != nil {
		return api.Workload{}, err
	}
	return pr.status.Workload(ctx, name)
}

// sharing returns the workloads in p.With as they would be with that protection. It refuses if they cannot have restore
// points of the same instants as w.
func (pr *Protector) sharing(w record.Workload, p api.Protection) (others []record.Workload, _ error) {
	for _, name := range p.With {
		other, err := pr.node.Workload(name)
		switch {
		case err != nil:
			return nil, err
		case name == w.Name:
			return nil, errs.New(errs.Invalid, "%s is named twice", name)
		case other.Ended():
			living := strings.Join(slices.DeleteFunc(slices.Clone(p.With), pr.hasEnded), ",")
			return nil, errs.New(errs.Conflict, "%s is %s, so it cannot be protected with %s", name, other.Life, w.Name).
				WithNext("drover show %s; to leave it out, repeat the command with --with=%q", name, living)
		case w.Migration != "" || other.Migration != "":
			return nil, errs.New(errs.Conflict, "%s or %s is being moved: only on one host can they have points of one instant",
				w.Name, name).WithNext("try again when they have moved")
		case other.Owner != w.Owner:
			return nil, errs.New(errs.Refused,
				"%s runs on %s and %s on %s: only on one host can they have restore points of one instant", w.Name, w.Owner,
				name, other.Owner).WithNext("drover migrate %s --to %s", name, w.Owner)
		}
		if err := mayJoin(w, other, p, pr.hasEnded); err != nil {
			return nil, err
		}
		pr.protections.again(name)
		own := p
		own.With = append(slices.DeleteFunc(slices.Clone(p.With), func(n string) bool { return n == name }), w.Name)
		other.Protection = &own
		others = append(others, other)
	}
	return others, nil
}
