package members

import (
	"context"
	"time"

	"drover/coordinator/consensus"
	"drover/internal/errs"
	"drover/internal/wait"
)

// PassLeadOn makes an elected witness transfer the leadership. A witness must still stand for election, because the
// other survivors may lack entries that it has, and could then not get its vote.
func (mb *Members) PassLeadOn(ctx context.Context) {
	for warned := false; ; warned = true {
		if err := mb.handOver(ctx); err != nil && !warned && ctx.Err() == nil {
			mb.node.Log.Warn("this witness was elected; nothing is decided until another coordinator takes over", "error", err)
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
}

// handOver gives the lead to a coordinator that is not a witness.
func (mb *Members) handOver(ctx context.Context) error {
	next, ok := mb.successor(ctx, mb.node.Name)
	if !ok {
		return errs.New(errs.Unavailable, "no other coordinator answers that may lead").WithNext("drover status")
	}
	return mb.node.HandOverTo(ctx, next)
}

// successor returns the first voter to answer that is not a witness, apart from the named one.
func (mb *Members) successor(ctx context.Context, but string) (next consensus.Peer, ok bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := mb.node.Servers()
	able := make(chan consensus.Peer, len(servers))
	for _, s := range servers {
		go func() {
			var p consensus.Peer
			if s.Voter && s.Name != but {
				if st, err := mb.AskPeer(ctx, s.Peer); err == nil && (len(st.Coordinators) == 0 || !st.Coordinators[0].Witness) {
					p = s.Peer
				}
			}
			able <- p
		}()
	}
	for range servers {
		if next = <-able; next.Name != "" {
			return next, true
		}
	}
	return next, false
}
