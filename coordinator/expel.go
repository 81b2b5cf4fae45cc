package coordinator

import (
	"context"
	"net/http"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/pki"
)

// handOverWithin bounds how long a new leader may take to be known, in all.
const handOverWithin = 10 * time.Second

// RemoveCoordinator removes a coordinator from Raft, then from the record, and disconnects it. After a crash, a retry
// skips the completed steps.
func (c *Coordinator) RemoveCoordinator(ctx context.Context, name string) (api.ClusterStatus, error) {
	if _, err := c.leading(); err != nil {
		return api.ClusterStatus{}, err
	}
	if err := c.node.Fresh(ctx); err != nil {
		return api.ClusterStatus{}, err
	}
	if err := c.mayExpel(ctx, name); err != nil {
		return api.ClusterStatus{}, err
	}
	if name == c.cfg.Name {
		return c.askSuccessor(ctx, name)
	}
	if err := c.expel(ctx, name); err != nil {
		return api.ClusterStatus{}, err
	}
	c.log.Info("a coordinator was removed", "name", name, "by", by(ctx))
	return c.Cluster(ctx)
}

func (c *Coordinator) expel(ctx context.Context, name string) error {
	c.membership.Lock()
	defer c.membership.Unlock()
	for _, s := range c.node.Servers() {
		if s.Name != name {
			continue
		}
		if err := c.node.Expel(ctx, s.Peer); err != nil {
			return err
		}
	}
	_, err := c.node.Propose(ctx, by(ctx), record.MemberRemove{Name: name})
	return err
}

// mayExpel refuses a removal that would leave the cluster without a responding majority.
func (c *Coordinator) mayExpel(ctx context.Context, name string) error {
	known := false
	c.node.Read(func(s *record.State) { _, known = s.Members[name] })
	servers := c.node.Servers()
	if !known && !slices.ContainsFunc(servers, func(s consensus.Server) bool { return s.Name == name }) {
		return errs.New(errs.NotFound, "no coordinator is called %q", name).WithNext("drover status lists them")
	}
	voters, up := 0, 0
	for _, s := range servers {
		if !s.Voter || s.Name == name {
			continue
		}
		voters++
		if s.Name == c.cfg.Name || c.answers(ctx, s.Peer) {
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
func (c *Coordinator) askSuccessor(ctx context.Context, name string) (api.ClusterStatus, error) {
	heir, ok := c.successor(ctx, name)
	if !ok {
		return api.ClusterStatus{}, errs.New(errs.Conflict, "without %s only witnesses answer, and none of them leads", name).
			WithNext("let another coordinator join first: drover token new --role coordinator")
	}
	if err := c.node.HandOverTo(ctx, heir); err != nil {
		return api.ClusterStatus{}, err
	}
	late := time.NewTimer(handOverWithin)
	defer late.Stop()
	look := time.NewTicker(50 * time.Millisecond) // nothing announces whom the others have elected
	defer look.Stop()
	for {
		if next := c.node.Leader(); next.Name != "" && next.Name != c.cfg.Name {
			transport := c.pool.HTTP(next.Address, pki.Coordinator(next.Name).String()).Transport
			st, err := api.NewClient(&http.Client{Transport: onBehalf{by(ctx), transport}}).RemoveCoordinator(ctx, name)
			if errs.KindOf(err) != errs.Unavailable || err == nil {
				return st, err
			} // it may not have begun to lead
		}
		select {
		case <-ctx.Done():
			return api.ClusterStatus{}, ctx.Err()
		case <-late.C:
			return api.ClusterStatus{}, errs.New(errs.Unavailable, "coordinator %s has handed the lead over, and nobody took up its removal", name).WithNext("try again")
		case <-look.C:
		}
	}
}

// onBehalf names the caller for whom a coordinator asks another one.
type onBehalf struct {
	caller string
	next   http.RoundTripper
}

func (o onBehalf) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(callerHeader, o.caller)
	return o.next.RoundTrip(r)
}
