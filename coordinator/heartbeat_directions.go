package coordinator

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/model/generation"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	directEvery  = 2 * time.Second
	directWithin = 2 * time.Second
	directAtOnce = 64
)

// directions are the coordinators' addresses, as the leader tells them to the hosts.
type directions struct{ now atomic.Pointer[published] }

type published struct {
	addresses []string
	at        time.Time
}

func (d *directions) publish(addresses []string) {
	if old := d.now.Load(); old == nil || !slices.Equal(old.addresses, addresses) {
		d.now.Store(&published{addresses, time.Now()})
	}
}

// since returns the addresses for a host that was last answered at that time, or nil if it has them already.
func (d *directions) since(answered time.Time) []string {
	if p := d.now.Load(); p != nil && answered.Before(p.at.Add(time.Second)) { // that answer may have raced with the change
		return p.addresses
	}
	return nil
}

// Run tells the hosts where the coordinators are, until ctx is done.
func (rc *HeartbeatReceiver) Run(ctx context.Context) {
	node.RunAll(ctx, rc.directSilent, func(ctx context.Context) {
		for wait.Sleep(ctx, time.Second) {
			rc.directions.publish(rc.members.Addresses())
		}
	})
}

// directSilent tells silent hosts where the coordinators are, until ctx is done. They may know only old addresses.
func (rc *HeartbeatReceiver) directSilent(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, directEvery) {
		silent := rc.silentHosts()
		if len(silent) == 0 {
			continue // skip creating a pool, which verifies two certificates
		}
		// Use a separate pool. In the shared one, other calls to a returning host would wait for the pending connection
		// attempts of this loop.
		pool := link.NewPool(rc.members.Certs.Identity(), link.WithDial(rc.node.Dial))
		told := workerapi.Directions{Coordinators: rc.members.Addresses()}
		var calls errgroup.Group
		calls.SetLimit(directAtOnce)
		for _, h := range silent {
			calls.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, directWithin)
				defer cancel()
				client := generation.Stamped(pool.HTTP(h.Address, pki.Worker(h.Name).String()), rc.node.Generation())
				return rpc.Call(ctx, client, "POST", workerapi.DirectionsPath, told, nil)
			})
		}
		_ = calls.Wait() // most silent hosts are off
		pool.Close()
	}
}

func (rc *HeartbeatReceiver) silentHosts() (silent []record.Host) {
	now := time.Now()
	rc.node.Read(func(s *record.State) {
		for name, h := range s.Hosts {
			if rc.fleet.Silent(name, now) {
				silent = append(silent, h)
			}
		}
	})
	return silent
}
