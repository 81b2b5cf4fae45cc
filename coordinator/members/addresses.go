package members

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"drover/coordinator/consensus"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/rpc"
	"drover/internal/wait"
)

// This file lets coordinators find each other at new addresses. A coordinator that has a new address or knows no leader
// sends its address (a greeting) to every address that it knows. The receiver reaches the sender at the new address
// from then on, which is enough for an election. The leader then makes the change permanent.

const (
	// GreetingPath is the route on which a coordinator tells another its address.
	GreetingPath = "/v1/self/address"
	greetEvery   = time.Second
	greetWithin  = 3 * time.Second
)

type greeting struct {
	Address string `json:"address"`
}

// moved reports whether Raft's configuration has another address for this coordinator than it advertises.
func (mb *Members) moved() bool {
	return slices.ContainsFunc(mb.node.Servers(), func(s consensus.Server) bool {
		return s.Name == mb.node.Name && (s.Redirected || s.Address != mb.cfg.Advertise)
	})
}

// greet greets the other coordinators whenever they may not know where this one is, until ctx is done.
func (mb *Members) greet(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	var calling node.Claims
	var hearsay, warned sync.Map // addresses that others named; refusals that were logged
	for ; ctx.Err() == nil; wait.Sleep(ctx, greetEvery) {
		moved := mb.moved()
		if !moved && mb.node.Leader().Name != "" {
			hearsay.Clear()
			continue
		}
		to := append(mb.Addresses(), mb.cfg.Peers...)
		for address := range hearsay.Range {
			to = append(to, address.(string))
		}
		if to = slices.DeleteFunc(to, func(a string) bool { return a == mb.cfg.Advertise }); moved {
			to = append(to, mb.cfg.Advertise) // it checks its own new address like any other
		}
		for _, address := range to {
			release, free := calling.Take(address)
			if !free {
				continue
			}
			calls.Go(func() {
				defer release()
				others, err := mb.GreetAt(ctx, address)
				for _, other := range others {
					hearsay.Store(other, true)
				}
				if errs.KindOf(err) != errs.Refused {
					return
				}
				if _, again := warned.Swap(address, true); !again {
					mb.node.Log.Warn("the new address is not accepted", "at", address, "error", err, "next", errs.NextOf(err))
				}
			})
		}
	}
}

// GreetAt greets whichever coordinator is at an address, and returns the addresses that it knows.
func (mb *Members) GreetAt(ctx context.Context, address string) (others []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetWithin)
	defer cancel()
	client := mb.node.Pool.HTTP(address, pki.RoleCoordinator)
	err = rpc.Call(ctx, client, "POST", GreetingPath, greeting{mb.cfg.Advertise}, &others)
	return others, err
}

// ServeGreeting answers a greeting.
func (mb *Members) ServeGreeting(w http.ResponseWriter, r *http.Request, caller pki.Principal) {
	if caller.Role != pki.RoleCoordinator {
		rpc.WriteError(w, errs.New(errs.Forbidden, "%s may not ask for %s: it takes a caller of the role coordinator", caller, GreetingPath))
		return
	}
	mux := http.NewServeMux()
	rpc.Handle(mux, "POST "+GreetingPath, func(r *http.Request, in greeting) ([]string, error) {
		if err := node.ValidAddress(in.Address); err != nil {
			return nil, err
		}
		for _, s := range mb.node.Servers() {
			if s.Name == caller.Name && s.Address != in.Address {
				if err := mb.Redirect(r.Context(), s.Peer, consensus.Peer{Name: s.Name, Address: in.Address}); err != nil {
					return nil, err
				}
			}
		}
		return mb.Addresses(), nil
	})
	mux.ServeHTTP(w, r)
}

// Redirect accepts a coordinator's new address if it answers there, and no other machine has its identity at the old
// one. Two copies of a coordinator would each cast its vote.
func (mb *Members) Redirect(ctx context.Context, from, to consensus.Peer) error {
	if _, err := mb.AskPeer(ctx, to); err != nil {
		return errs.New(errs.Refused, "coordinator %s cannot reach %s at %s: %v", mb.node.Name, to.Name, to.Address, err).
			WithNext("check advertise and listen in the configuration of %s, and the firewall", to.Name)
	}
	if st, err := mb.AskPeer(ctx, from); err == nil && (len(st.Coordinators) == 0 || st.Coordinators[0].Address != to.Address) {
		return errs.New(errs.Refused, "another machine is coordinator %s, at %s", from.Name, from.Address).
			WithNext("stop the one at %s; a further coordinator joins with a token and a name of its own", to.Address)
	}
	if ctx.Err() != nil { // the old address may have had no time to answer
		return ctx.Err()
	}
	mb.node.Redirect(to)
	mb.node.Log.Info("a coordinator has a new address", "name", to.Name, "from", from.Address, "to", to.Address)
	return nil
}

// settle writes new addresses into Raft's configuration and the record, as leader, until ctx is done.
func (mb *Members) settle(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, greetEvery) {
		if err := mb.recordAddresses(ctx); err != nil && ctx.Err() == nil {
			mb.node.Log.Info("a coordinator's new address was not recorded yet", "error", err)
		}
	}
}

func (mb *Members) recordAddresses(ctx context.Context) error {
	if !mb.membership.TryLock() { // nobody is removed between the check and the change
		return nil
	}
	defer mb.membership.Unlock()
	for _, s := range mb.node.Servers() {
		if s.Redirected {
			if err := mb.node.Readdress(ctx, s.Peer); err != nil {
				return err
			}
		}
		change, due := record.MemberAddress{Name: s.Name, Address: s.Address}, false
		mb.node.Read(func(now *record.State) { due = change.Due(now) })
		if due {
			if _, err := mb.node.Propose(ctx, mb.node.Self(), change); err != nil {
				return err
			}
		}
	}
	return nil
}

// adviseOnAddresses adds advice to the reason for a missing majority if this coordinator has moved. The other
// coordinators may have new addresses too.
func (mb *Members) adviseOnAddresses(reasons []reason.Reason) []reason.Reason {
	for i, why := range reasons {
		if why.Code == reason.NoMajority && mb.moved() {
			reasons[i].Command += "; if they have new addresses too, list those as peers in each coordinator.yaml and restart"
		}
	}
	return reasons
}
