package worker

import (
	"context"
	"strings"

	coordinatorapi "drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// beat sends a heartbeat every second until ctx is done. It logs only the first of consecutive failures.
func (a *Agent) beat(ctx context.Context) {
	heart := &Heart{To: a.coordinators}
	unheard := false
	removed := false
	HeartPace(ctx, func() error {
		err := a.beatOnce(ctx, heart)
		refused := noMember(err)
		switch {
		case ctx.Err() != nil:
		case refused && !removed:
			a.log.Error("the cluster does not take this host for a member: it was removed, or another machine has its name. What runs here may run elsewhere too",
				"error", err, "next", "switch this machine off, or end its services, then let it join again: drover join --token TOKEN, with a token of drover token new")
		case err != nil && !unheard:
			a.log.Warn("heartbeat failed; retrying", "error", err)
		case err == nil && unheard:
			a.log.Info("heartbeat succeeds again")
		}
		unheard = err != nil
		removed = refused
		return err
	})
}

// noMember reports whether err says that this host is not a cluster member.
func noMember(err error) bool {
	return err != nil && (errs.KindOf(err) == errs.Forbidden || errs.KindOf(err) == errs.NotFound)
}

func (a *Agent) beatOnce(ctx context.Context, heart *Heart) error {
	facts, err := a.Host(ctx)
	if err != nil {
		return err
	}
	here, err := a.Workloads(ctx)
	if err != nil {
		return err
	}
	hb := coordinatorapi.Heartbeat{Facts: facts, Workloads: here, Sessions: a.States()}
	reply, asked, err := heart.Beat(ctx, hb)
	if err == nil || noMember(err) {
		a.warden.Answered(asked, notOwned(here, reply))
	}
	if err != nil {
		return err
	}
	a.learnAddresses(reply.Coordinators)
	a.leases.Offer(reply.Leases)
	if err := a.guarantor.RevokeBefore(reply.Succeeded); err != nil {
		a.log.Warn("ended leases are revoked only until this worker restarts", "error", err)
	}
	a.router.Take(reply.Routes, reply.Cordoned)
	a.compare(here, reply.Epochs)
	for name, epoch := range reply.Outdated {
		a.superseded(ctx, name, epoch)
	}
	a.LimitHost(reply.Bandwidth)
	a.Forget(reply.Forget...)
	return errs.Wrap(a.followKeys(ctx, reply), "follow the change of the cluster's key")
}

// followKeys adopts the cluster's trusted certificate authorities, and gets certificates from the one that signs now.
func (a *Agent) followKeys(ctx context.Context, reply coordinatorapi.HeartbeatReply) error {
	if reply.Signing == "" {
		return nil
	}
	trust, err := pki.ParseTrust(strings.Join(reply.Authorities, "\n"))
	if err != nil {
		return err
	}
	signing, err := pki.ParsePublicKey(reply.Signing)
	if err != nil {
		return err
	}
	return a.certs.Follow(ctx, trust, signing)
}

// superseded fences a local tree whose workload was given to another host at epoch, while this host was presumed dead.
func (a *Agent) superseded(ctx context.Context, name string, epoch migration.Epoch) {
	ctx, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	if err := a.services.Superseded(ctx, name, epoch); err != nil {
		a.log.Error("a tree lives here and on another host, and could not be fenced yet", "workload", name, "error", err)
	}
}

// compare logs local trees that the record does not assign to this host. It does not kill them, because the record may
// have been lost with its coordinators.
func (a *Agent) compare(here []workload.Status, owned map[string]migration.Epoch) {
	for _, w := range here {
		isUnowned := false
		switch w.State {
		case workload.Running, workload.Stopped:
			e, ok := owned[w.Name]
			isUnowned = !ok || e > w.Epoch
		}
		if isUnowned && !a.unowned[w.Name] {
			a.log.Error("a tree lives here that the record does not give to this host", "workload", w.Name, "epoch", w.Epoch, "owned", owned[w.Name])
		}
		a.unowned[w.Name] = isUnowned
	}
}
