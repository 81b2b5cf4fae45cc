package members

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/protocol"
)

// NewToken makes a token that lets one machine join once.
func (mb *Members) NewToken(ctx context.Context, role string, ttl time.Duration) (api.Token, error) {
	if ttl == 0 {
		ttl = time.Hour
	}
	if ttl < 0 || ttl > 30*24*time.Hour {
		return api.Token{}, errs.New(errs.Invalid, "a token cannot be good for %s", ttl).WithNext("choose a time up to 720h")
	}
	ca, err := mb.Authority()
	if err != nil {
		return api.Token{}, err
	}
	t, err := pki.NewToken(ca.PublicKey(), mb.Addresses())
	if err != nil {
		return api.Token{}, err
	}
	expires := time.Now().UTC().Add(ttl)
	if err := mb.node.Record(ctx, record.TokenNew{Hash: t.Hash(), Role: role, Expires: expires}); err != nil {
		return api.Token{}, err
	}
	return api.Token{Token: t.String(), Role: role, Expires: expires}, nil
}

// Operators returns the cluster's users, sorted by name.
func (mb *Members) Operators(context.Context) ([]api.Operator, error) {
	return node.Sorted(mb.node.View().Operators), nil
}

// SetOperator adds or updates a user. An empty role removes the user.
func (mb *Members) SetOperator(ctx context.Context, op api.Operator) error {
	if err := pki.ValidName(op.Name); err != nil {
		return err
	}
	if op.Logs && mb.node.Level() == protocol.Previous {
		return node.UpgradeUnfinished("the right to read logs")
	}
	if op.Role != "" {
		key, err := pki.ParsePublicKey(op.Key)
		if err != nil {
			return errs.New(errs.Invalid, "the key of %s: %w", op.Name, err)
		}
		op.Key = pki.Format(key) // drop the key's comment, so that keys compare as strings
	}
	return mb.node.Record(ctx, record.OperatorSet{Operator: op})
}
