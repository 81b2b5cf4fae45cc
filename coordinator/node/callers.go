package node

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
)

// RecordReader reads this coordinator's copy of the record.
type RecordReader interface{ Read(func(*record.State)) }

// StillEntitled returns an error if the person who asked for something was removed since, or no longer has the role for
// it. author is a principal as the record stores it.
func StillEntitled(r RecordReader, author string, need api.Need) error {
	p, _ := pki.ParsePrincipal(author)
	if p.Role != pki.RoleOperator {
		return nil
	}
	r.Read(func(s *record.State) { p.Level = s.Operators[p.Name].Role })
	if need.Admits(p) {
		return nil
	}
	return errs.New(errs.Forbidden, "%s asked for it, and no longer has the role %s", p.Name, need)
}

// MayReadLogs reports whether the caller may see what services have printed. A call that names no caller comes from this
// process.
func MayReadLogs(ctx context.Context, r RecordReader) (may bool) {
	p, ok := link.PeerFrom(ctx)
	if !ok || api.NeedLogs.Admits(p) {
		return true
	}
	if p.Role == pki.RoleOperator {
		r.Read(func(s *record.State) { may = s.Operators[p.Name].Logs })
	}
	return may
}

// CallerHeader names the user on whose behalf a coordinator forwards a call. It is trusted only from a coordinator.
const CallerHeader = "Drover-Caller"

// By returns the caller's name for the audit trail.
func By(ctx context.Context) string {
	p, _ := link.PeerFrom(ctx)
	return p.String()
}
