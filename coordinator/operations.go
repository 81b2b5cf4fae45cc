package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/protocol"
	"drover/transfer/link"
)

// operationsLeader implements operation.Leader.
type operationsLeader struct {
	node *node.Node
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

func (o operationsLeader) Caller(ctx context.Context) string { return node.By(ctx) }

func (o operationsLeader) As(ctx context.Context, person string) context.Context {
	p, err := pki.ParsePrincipal(person)
	if err != nil { // the call came from this process
		return ctx
	}
	return link.WithPeer(ctx, p)
}

func (o operationsLeader) Entitled(person string, need api.Need) error {
	return node.StillEntitled(o.node, person, need)
}

func (o operationsLeader) HasHeardHosts() bool { return !o.lead.protection.View(time.Now()).Early() }

func (o operationsLeader) Changed() { o.lead.status.Invalidate() }
