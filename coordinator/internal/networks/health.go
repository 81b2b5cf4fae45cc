package networks

import (
	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/protocol"
)

// Report adds to a cluster's status that its networks are not encrypted, if nobody has chosen that and no upgrade is
// under way.
func (ns *Networks) Report(st *api.ClusterStatus) {
	ns.node.Read(func(s *record.State) {
		if why := ns.whyPending(s); why != nil && s.Level() > protocol.Previous {
			st.Reasons = append(st.Reasons, reason.New(reason.NetworkPlain, "the networks are not encrypted yet: %v", why).WithCommand("%s", errs.NextOf(why)))
		}
	})
}
