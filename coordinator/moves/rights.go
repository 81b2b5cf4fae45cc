package moves

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/transfer/link"
)

// MayMoveCold refuses a cold move to a caller who may not restart the workload, because a cold move discards the
// workload's memory. The exception is a workload with --fallback cold, for which an operator has accepted the loss. A
// call that names no person comes from a coordinator.
func MayMoveCold(ctx context.Context, w record.Workload) error {
	p, _ := link.PeerFrom(ctx)
	if p.Role != pki.RoleOperator || api.NeedOperator.Admits(p) || w.Spec.Fallback == workload.MoveCold {
		return nil
	}
	return errs.New(errs.Forbidden, "%s may not move %s cold, which loses its memory: it takes a caller of the role %s", p, w.Name, api.NeedOperator).
		WithNext("move it live; or ask an operator to move it, or to allow that with drover update %s --fallback cold", w.Name)
}

// mayAdmitCold applies MayMoveCold to a request. For a plan it also checks that the author still has the role, and
// returns an UnmovableError, because trying another target cannot help.
func (mv *Moves) mayAdmitCold(ctx context.Context, w record.Workload, req api.MigrateRequest) error {
	err := MayMoveCold(ctx, w)
	if req.Plan == "" {
		return err
	}
	if err == nil && w.Spec.Fallback != workload.MoveCold {
		err = node.StillEntitled(mv.node, node.By(ctx), api.NeedOperator)
	}
	if err != nil {
		return UnmovableError{errs.New(errs.Refused, "%s", err).WithNext("%s", errs.NextOf(err))}
	}
	return nil
}
