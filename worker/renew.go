package worker

import (
	"context"
	"time"

	coordinatorapi "drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
)

// renewTimeout bounds asking one coordinator for certificates.
const renewTimeout = 10 * time.Second

// renew gets new certificates for this worker's key. If the old ones have expired, for example because the machine was
// off, it authenticates with the bare key, which the record knows.
func (a *Agent) renew(ctx context.Context, id *pki.Identity) (*pki.Identity, error) {
	ask := a.coordinators
	if id.Expired() {
		pool := link.NewPoolFor(link.AsLapsed(id), a.dialing()...)
		defer pool.Close()
		ask = a.reach(pool)
	}
	var got coordinatorapi.RenewReply
	err := ask.Call(ctx, func(c coordinatorapi.Coordinator) (err error) {
		ctx, cancel := context.WithTimeout(ctx, renewTimeout)
		defer cancel()
		got, err = c.Renew(ctx, pki.Format(id.Signer.PublicKey()))
		return err
	})
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "renew the certificates of %s: %w", a.cfg.Name, err)
	}
	host, err := pki.ParseCertificate(got.HostCert)
	if err != nil {
		return nil, errs.New(errs.Failed, "renew the host certificate of %s: %w", a.cfg.Name, err)
	}
	user, err := pki.ParseCertificate(got.UserCert)
	if err != nil {
		return nil, errs.New(errs.Failed, "renew the user certificate of %s: %w", a.cfg.Name, err)
	}
	return id.Renewed(host, user)
}
