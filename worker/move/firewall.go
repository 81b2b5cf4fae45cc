package move

import (
	"context"
	"time"
)

// firewallHolds is how long the rounds may take before the source looks whether its firewall has changed.
const firewallHolds = 5 * time.Second

// firewallIsDue reports whether checkFirewall has to run before the freeze.
func (f *fileSender) firewallIsDue() bool {
	return !f.firewallAt.IsZero() && time.Since(f.firewallAt) > firewallHolds
}

// watchFirewall notes that the rounds begin.
func (f *fileSender) watchFirewall() {
	if f.s.host.cfg.SameClients != nil && len(f.s.req.Inventory.Firewall) > 0 {
		f.firewallAt = time.Now()
	}
}

// checkFirewall fails if other clients reach the tree by now than the target was told.
func (f *fileSender) checkFirewall(ctx context.Context) error {
	f.firewallAt = time.Time{}
	return f.s.host.cfg.SameClients(ctx, f.s.req.Inventory)
}
