package coordinator

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"drover/coordinator/consensus"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/pki"
	"drover/internal/reason"
	"drover/internal/rpc"
	"drover/internal/wait"
)

const (
	// greetingPath is the route on which a coordinator tells another its address.
	greetingPath = "/v1/self/address"
	greetEvery   = time.Second
	greetWithin  = 3 * time.Second
)

type greeting struct {
	Address string `json:"address"`
}

// locator lets coordinators find each other at new addresses. One that has moved or knows no leader greets every
// address that it knows. The receiver reaches it at the new address from then on, which is enough for an election. The
// leader then makes the change permanent.
type locator struct{ c *Coordinator }

// moved reports whether Raft's configuration has another address for this coordinator than it advertises.
func (lo locator) moved() bool {
	return slices.ContainsFunc(lo.c.node.Servers(), func(s consensus.Server) bool {
		return s.Name == lo.c.cfg.Name && (s.Redirected || s.Address != lo.c.cfg.Advertise)
	})
}

// greet greets the other coordinators whenever they may not know where this one is, until ctx is done.
func (lo locator) greet(ctx context.Context) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	var calling claims
	var hearsay, warned sync.Map // addresses that others named; refusals that were logged
	for ; ctx.Err() == nil; wait.Sleep(ctx, greetEvery) {
		moved := lo.moved()
		if !moved && lo.c.node.Leader().Name != "" {
			hearsay.Clear()
			continue
		}
		to := append(lo.c.addresses(), lo.c.cfg.Peers...)
		for address := range hearsay.Range {
			to = append(to, address.(string))
		}
		if to = slices.DeleteFunc(to, func(a string) bool { return a == lo.c.cfg.Advertise }); moved {
			to = append(to, lo.c.cfg.Advertise) // it checks its own new address like any other
		}
		for _, address := range to {
			release, free := calling.take(address)
			if !free {
				continue
			}
			calls.Go(func() {
				defer release()
				others, err := lo.greetAt(ctx, address)
				for _, other := range others {
					hearsay.Store(other, true)
				}
				if errs.KindOf(err) != errs.Refused {
					return
				}
				if _, again := warned.Swap(address, true); !again {
					lo.c.log.Warn("the new address is not accepted", "at", address, "error", err, "next", errs.NextOf(err))
				}
			})
		}
	}
	return nil
}

// greetAt greets whichever coordinator is at an address, and returns the addresses that it knows.
func (lo locator) greetAt(ctx context.Context, address string) (others []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetWithin)
	defer cancel()
	client := lo.c.pool.HTTP(address, pki.RoleCoordinator)
	err = rpc.Call(ctx, client, "POST", greetingPath, greeting{lo.c.cfg.Advertise}, &others)
	return others, err
}

// serve answers a greeting.
func (lo locator) serve(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	if caller.Role != pki.RoleCoordinator {
		rpc.WriteError(w, errs.New(errs.Forbidden, "%s may not ask for %s: it takes a caller of the role coordinator", caller, greetingPath))
		return
	}
	mux := http.NewServeMux()
	rpc.Handle(mux, "POST "+greetingPath, func(r *http.Request, in greeting) ([]string, error) {
		if err := validAddress(in.Address); err != nil {
			return nil, err
		}
		for _, s := range lo.c.node.Servers() {
			if s.Name == caller.Name && s.Address != in.Address {
				if err := lo.redirect(r.Context(), s.Peer, consensus.Peer{Name: s.Name, Address: in.Address}); err != nil {
					return nil, err
				}
			}
		}
		return lo.c.addresses(), nil
	})
	mux.ServeHTTP(w, r)
}

// redirect accepts a coordinator's new address if it answers there, and no other machine has its identity at the old
// one. Two copies of a coordinator would each cast its vote.
func (lo locator) redirect(ctx context.Context, from, to consensus.Peer) error {
	if _, err := lo.c.askPeer(ctx, to); err != nil {
		return errs.New(errs.Refused, "coordinator %s cannot reach %s at %s: %v", lo.c.cfg.Name, to.Name, to.Address, err).
			WithNext("check advertise and listen in the configuration of %s, and the firewall", to.Name)
	}
	if st, err := lo.c.askPeer(ctx, from); err == nil && (len(st.Coordinators) == 0 || st.Coordinators[0].Address != to.Address) {
		return errs.New(errs.Refused, "another machine is coordinator %s, at %s", from.Name, from.Address).
			WithNext("stop the one at %s; a further coordinator joins with a token and a name of its own", to.Address)
	}
	if ctx.Err() != nil { // the old address may have had no time to answer
		return ctx.Err()
	}
	lo.c.node.Redirect(to)
	lo.c.log.Info("a coordinator has a new address", "name", to.Name, "from", from.Address, "to", to.Address)
	return nil
}

// settle writes new addresses into Raft's configuration and the record, and publishes them to the hosts. It does so as
// leader, until ctx is done.
func (lo locator) settle(ctx context.Context, l *lead) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, greetEvery) {
		l.directions.publish(lo.c.addresses())
		if err := lo.settleOnce(ctx); err != nil && ctx.Err() == nil {
			lo.c.log.Info("a coordinator's new address was not recorded yet", "error", err)
		}
	}
}

func (lo locator) settleOnce(ctx context.Context) error {
	c := lo.c
	if !c.membership.TryLock() { // nobody is removed between the look and the change
		return nil
	}
	defer c.membership.Unlock()
	for _, s := range c.node.Servers() {
		if s.Redirected {
			if err := c.node.Readdress(ctx, s.Peer); err != nil {
				return err
			}
		}
		change, due := record.MemberAddress{Name: s.Name, Address: s.Address}, false
		c.node.Read(func(now *record.State) { due = change.Due(now) })
		if due {
			if _, err := c.node.Propose(ctx, pki.Coordinator(c.cfg.Name).String(), change); err != nil {
				return err
			}
		}
	}
	return nil
}

// explain adds advice to the reason for a missing majority if this coordinator has moved. The others may have too.
func (lo locator) explain(reasons []reason.Reason) []reason.Reason {
	for i, why := range reasons {
		if why.Code == reason.NoMajority && lo.moved() {
			reasons[i].Command += "; if they have new addresses too, list those as peers in each coordinator.yaml and restart"
		}
	}
	return reasons
}
