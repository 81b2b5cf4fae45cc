package api

import (
	"drover/internal/crypto/pki"
	"drover/internal/rpc"
)

// Need is the role or level that a route requires.
type Need string

const (
	NeedMember   Need = "member"   // a worker, a coordinator or any operator, viewers included; not token holders
	NeedMover    Need = "mover"    // an operator with the level mover or higher
	NeedLogs     Need = "logs"     // as NeedOperator; the coordinator also admits a person with Operator.Logs
	NeedOperator Need = "operator" // an operator with the level operator or higher
	NeedAdmin    Need = "admin"
	NeedWorker   Need = "worker"
	NeedRenew    Need = "renew" // a worker, or one whose certificates have expired
	NeedJoin     Need = "join"  // the holder of a token
)

// Admits reports whether p may use routes with that need.
func (n Need) Admits(p pki.Principal) bool {
	switch n {
	case NeedMember:
		return p.Role == pki.RoleWorker || p.Role == pki.RoleCoordinator || p.AtLeast(pki.LevelViewer)
	case NeedMover:
		return p.AtLeast(pki.LevelMover)
	case NeedOperator, NeedLogs:
		return p.AtLeast(pki.LevelOperator)
	case NeedAdmin:
		return p.AtLeast(pki.LevelAdmin)
	case NeedWorker:
		return p.Role == pki.RoleWorker
	case NeedRenew:
		return p.Role == pki.RoleWorker || p.Role == pki.RoleLapsed
	case NeedJoin:
		return p.Role == pki.RoleJoin
	}
	return false
}

// maxBody returns the size limit of a request, in bytes. It is lower for routes that viewers, token holders or workers
// with expired certificates can call, because those need only small requests.
func (n Need) maxBody() int64 {
	switch n {
	case NeedMember, NeedLogs, NeedRenew, NeedJoin:
		return 64 << 10
	}
	return rpc.MaxBody
}
