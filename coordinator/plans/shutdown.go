package plans

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// surveyAtShutdown is how long a host that shuts down has for naming its unmanaged services. Its drain runs meanwhile.
const surveyAtShutdown = 2 * time.Second

// Shutdown starts or cancels a drain of the calling host and returns the plan's name.
func (ps *Plans) Shutdown(ctx context.Context, step api.ShutdownStep) (string, error) {
	from, _ := link.PeerFrom(ctx)
	h, err := ps.node.Host(from.Name)
	if err != nil {
		return "", err
	}
	name := shutdownPlan(h.Name)
	switch step {
	case api.ShutdownBegins:
		return name, ps.drainForShutdown(ctx, h)
	case api.ShutdownLate, api.ShutdownOver:
		if _, err := ps.SteerPlan(ctx, name, api.PlanCancelled); node.Unsure(err) { // other errors mean that the plan has ended or never existed
			return "", err
		}
	default:
		return "", errs.New(errs.Invalid, "%.20q is no step of a shutdown", step)
	}
	if step == api.ShutdownOver && h.CordonFor == record.ForShutdown {
		if err := ps.node.Record(ctx, record.HostShutdown{Name: h.Name, Over: true}); err != nil {
			return "", err
		}
	}
	return name, mayDrainItself(h) // so that the host learns of a refusal long before its next shutdown
}

func (ps *Plans) drainForShutdown(ctx context.Context, h record.Host) error {
	if err := mayDrainItself(h); err != nil {
		return err
	}
	if err := ps.node.Record(ctx, record.HostShutdown{Name: h.Name}); err != nil {
		return err
	}
	leave := workerapi.MoveOptions{Clients: workerapi.LeaveClients}            // a service that stayed would lose them too
	spec := Drain(api.DrainRequest{Host: h.Name, Options: leave, Split: true}) // what stays dies with the host
	spec.Name = shutdownPlan(h.Name)
	p, err := ps.put(ctx, spec)
	switch {
	case err == nil:
		ctx, cancel := context.WithTimeout(ctx, surveyAtShutdown)
		defer cancel()
		ps.survey(ctx, p)
	case errs.KindOf(err) != errs.Conflict: // Conflict: the plan exists from an earlier request
		return err
	}
	return nil
}

func mayDrainItself(h record.Host) error {
	if h.Labels[api.ShutdownLabel] != "yes" {
		return errs.New(errs.Refused, "host %s is not allowed to have itself drained", h.Name).
			WithNext("drover label host %s %s=yes", h.Name, api.ShutdownLabel)
	}
	return nil
}

func shutdownPlan(host string) string {
	if len(host) > 50 {
		return fmt.Sprintf("shutdown-%.45s-%.4x", host, sha256.Sum256([]byte(host)))
	}
	return "shutdown-" + host
}
