package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/internal/base"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/protocol"
	"drover/transfer/link"
)

// operationsLeader implements operation.Leader.
type operationsLeader struct {
	node *base.Node
	lead *lead
}

func (o operationsLeader) Record(ctx context.Context, op record.Operation) error {
	if o.node.Level() < protocol.Current {
		return nil
	}
	return o.node.Record(ctx, record.OperationPut{Operation: op})
}

func (o operationsLeader) Recorded() (all []record.Operation) {
	o.node.Read(func(s *record.State) { all = s.Operations })
	return all
}

func (o operationsLeader) Caller(ctx context.Context) string { return base.By(ctx) }

func (o operationsLeader) As(ctx context.Context, person string) context.Context {
	p, err := pki.ParsePrincipal(person)
	if err != nil { // the call came from this process
		return ctx
	}
	return link.WithPeer(ctx, p)
}

func (o operationsLeader) Entitled(person string, need api.Need) error {
	return base.StillEntitled(o.node, person, need)
}

func (o operationsLeader) HasHeardHosts() bool { return !o.lead.protection.View(time.Now()).Early() }

func (o operationsLeader) Changed() { o.lead.status.Invalidate() }

func (s service) Submit(ctx context.Context, req api.OperationRequest) (api.Operation, error) {
	if err := require(ctx, req.Need(), "use the recovery key"); err != nil {
		return api.Operation{}, err
	}
	return asLeader(s.Coordinator, func(l *lead) (api.Operation, error) { return l.operations.Submit(ctx, req) })
}

func (s service) Operations(ctx context.Context) ([]api.Operation, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Operation, error) { return l.operations.Operations(ctx) })
}

func (s service) Operation(ctx context.Context, id string) (api.Operation, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Operation, error) { return l.operations.Operation(ctx, id) })
}

func (s service) WatchOperation(ctx context.Context, id string, f func(api.Operation) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.operations.WatchOperation(ctx, id, f) })
}

func (s service) CancelOperation(ctx context.Context, id string) (api.Operation, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Operation, error) { return l.operations.CancelOperation(ctx, id) })
}

func (s service) RecoverSite(ctx context.Context, req api.SiteRequest, f func(api.SiteResult) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.operations.RecoverSite(ctx, req, f) })
}

func (s service) StopSite(ctx context.Context, req api.SiteRequest) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.operations.StopSite(ctx, req) })
}
