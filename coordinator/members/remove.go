package members

import (
	"context"
	"net/http"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// handOverWithin bounds how long a new leader may take to be known, in all.
const handOverWithin = 10 * time.Second

// RemoveCoordinator removes a coordinator from Raft, then from the record, and disconnects it. After a crash, a retry
// skips the completed steps. It returns the status, which is the successor's if the leader removes itself.
func (mb *Members) RemoveCoordinator(
	ctx context.Context, name string, status func(context.Context) (api.ClusterStatus, error),
) (api.ClusterStatus, error) {
	if err := mb.node.Fresh(ctx); err != nil {
		return api.ClusterStatus{}, err
	}
	if err := mb.mayExpel(ctx, name); err != nil {
		return api.ClusterStatus{}, err
	}
	if name == mb.node.Name {
		return mb.askSuccessor(ctx, name)
	}
	if err := mb.expel(ctx, name); err != nil {
		return api.ClusterStatus{}, err
	}
	mb.node.Log.Info("a coordinator was removed", "name", name, "by", node.By(ctx))
	return status(ctx)
}

func (mb *Members) expel(ctx context.Context, name string) error {
	mb.membership.Lock()
	defer mb.membership.Unlock()
	for _, s := range mb.node.Servers() {
		if s.Name != name {
			continue
		}
		if err := mb.node.Expel(ctx, s.Peer); err != nil {
			return err
		}
	}
	return mb.node.Record(ctx, record.MemberRemove{Name: name})
}

// mayExpel refuses a removal that would leave the cluster without a responding majority.
func (mb *Members) mayExpel(ctx context.Context, name string) error {
	known := false
	mb.node.Read(func(s *record.State) { _, known = s.Members[name] })
	servers := mb.node.Servers()
	if !known && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Name == name }) {
		return errs.New(errs.NotFound, "no coordinator is called %q", name).WithNext("drover status lists them")
	}
	voters, up := 0, 0
	for _, s := range servers {
		if !s.Voter || s.Name == name {
			continue
		}
		voters++
		if s.Name == mb.node.Name || mb.answers(ctx, s.Peer) {
			up++
		}
	}
	switch {
	case voters == 0:
		return errs.New(errs.Conflict, "%s is the only coordinator that has a vote: without it there is no cluster", name).
			WithNext("let another one join first: drover token new --role coordinator")
	case up < voters/2+1:
		return errs.New(errs.Conflict, "without %s there are %d coordinators, and only %d of them answer: nothing could be decided any more", name, voters, up).
			WithNext("bring back those that are silent (drover status), or let another one join first")
	}
	return nil
}

// askSuccessor transfers the leadership, and asks the new leader to finish the removal on the caller's behalf.
func (mb *Members) askSuccessor(ctx context.Context, name string) (api.ClusterStatus, error) {
	heir, ok := mb.successor(ctx, name)
	if !ok {
		return api.ClusterStatus{}, errs.New(errs.Conflict, "without %s only witnesses answer, and none of them leads", name).
			WithNext("let another coordinator join first: drover token new --role coordinator")
	}
	if err := mb.node.HandOverTo(ctx, heir); err != nil {
		return api.ClusterStatus{}, err
	}
	late := time.NewTimer(handOverWithin)
	defer late.Stop()
	poll := time.NewTicker(50 * time.Millisecond) // nothing announces whom the others have elected
	defer poll.Stop()
	for {
		if next := mb.node.Leader(); next.Name != "" && next.Name != mb.node.Name {
			transport := mb.node.Peer(next.Name, next.Address).Transport
			st, err := api.NewClient(&http.Client{Transport: onBehalf{node.By(ctx), transport}}).RemoveCoordinator(ctx, name)
			if errs.KindOf(err) != errs.Unavailable || err == nil {
				return st, err
			} // else the successor may not be leading yet
		}
		select {
		case <-ctx.Done():
			return api.ClusterStatus{}, ctx.Err()
		case <-late.C:
			return api.ClusterStatus{}, errs.New(errs.Unavailable, "coordinator %s has handed the lead over, and nobody took up its removal", name).WithNext("try again")
		case <-poll.C:
		}
	}
}

// onBehalf is an http.RoundTripper that adds the original caller's name to a request between coordinators.
type onBehalf struct {
	caller string
	next   http.RoundTripper
}

func (o onBehalf) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(node.CallerHeader, o.caller)
	return o.next.RoundTrip(r)
}
