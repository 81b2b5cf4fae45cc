package members

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/reason"
	"drover/internal/rpc"
)

// bootID returns the kernel's boot id, "" if it does not tell.
var bootID = sync.OnceValue(func() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
})

// Status returns this coordinator's view of the coordinators. Only the leader has facts; others pass nil.
func (mb *Members) Status(ctx context.Context, facts Facts) api.ClusterStatus {
	leader := mb.node.Leader().Name
	out := api.ClusterStatus{Leader: leader, Term: mb.node.Term(), Index: mb.node.Applied()}
	mb.node.ReadLatest(func(s *record.State) { out.Name, out.Format, out.PlanLimit = s.Cluster, s.Level(), s.PlanLimit })
	out.Coordinators = mb.states(ctx)
	for i, m := range out.Coordinators {
		out.Coordinators[i].Leader, out.Coordinators[i].Reasons = m.Name == leader, coordinatorReasons(m)
	}
	if facts != nil {
		out.Keys = mb.keyStates(facts, out.Coordinators)
	}
	if leader == "" {
		out.UnderWay = mb.underWay()
	}
	out.Reasons = append(mb.adviseOnAddresses(clusterReasons(out)), mb.olderMembers(out.Coordinators, facts)...)
	return out
}

// states returns each coordinator's own report of its state.
func (mb *Members) states(ctx context.Context) []api.CoordinatorState {
	servers := mb.node.Servers()
	out := make([]api.CoordinatorState, len(servers))
	var asking sync.WaitGroup // side by side, or a client would give up while most are silent
	for i, s := range servers {
		asking.Go(func() {
			st := mb.Self()
			if s.Name != mb.node.Name {
				said, err := mb.AskPeer(ctx, s.Peer)
				st = api.CoordinatorState{Healthy: err == nil}
				if len(said.Coordinators) == 1 {
					st = said.Coordinators[0]
				}
			}
			st.Name, st.Address, st.Joining = s.Name, s.Address, !s.Voter
			out[i] = st
		})
	}
	asking.Wait()
	return out
}

// Self returns this coordinator's state.
func (mb *Members) Self() api.CoordinatorState {
	id, end := mb.Certs.Identity(), mb.node.LogEnd()
	st := api.CoordinatorState{
		Name: mb.node.Name, Healthy: true, CertificateUntil: id.Expires(), Trusts: id.Trust.Fingerprints(), Holds: mb.keys.fingerprints(), SignedBy: ssh.FingerprintSHA256(id.UserCert.SignatureKey),
		Reads: mb.cfg.Protocol, Boot: bootID(), Witness: mb.cfg.Witness, Address: mb.cfg.Advertise, LogTerm: end.Term, LogIndex: end.Index,
	}
	if osfile.DiskIsFull(mb.cfg.DataDir) {
		st.FullDisk = mb.cfg.DataDir
	}
	return st
}

// underWay returns the unfinished migrations in the local record.
func (mb *Members) underWay() (out []api.UnderWay) {
	mb.node.Read(func(s *record.State) {
		for _, m := range node.Sorted(s.Migrations) {
			if !m.Phase.Final() {
				out = append(out, api.UnderWay{Migration: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Phase: m.Phase, Since: m.Since()})
			}
		}
	})
	return out
}

// clusterReasons returns the problems of the coordinators as a group.
func clusterReasons(s api.ClusterStatus) (all []reason.Reason) {
	var silent []string
	voters := 0
	for _, c := range s.Coordinators {
		if !c.Joining {
			voters++
		}
		if !c.Healthy && !c.Joining {
			silent = append(silent, c.Name)
		}
		all = append(all, coordinatorReasons(c)...)
	}
	if s.Leader == "" {
		all = append(all, leaderless(voters, silent))
	}
	for _, k := range s.Keys {
		if len(k.Waiting) > 0 {
			why := reason.New(reason.WaitsForMembers, "the change of the cluster's key waits for %s", strings.Join(k.Waiting, ", "))
			why.Since = s.Keys[len(s.Keys)-1].Since
			all = append(all, why)
		}
	}
	return all
}

// leaderless returns the reason why the coordinators have no leader, given those that are silent.
func leaderless(all int, silent []string) reason.Reason {
	up, majority := all-len(silent), all/2+1
	if up >= majority {
		return reason.New(reason.WaitsForLeader, "no coordinator leads, though %d of %d answer: they are electing one, or cannot reach each other", up, all).
			WithCommand("try again in a few seconds")
	}
	return reason.New(reason.NoMajority, "nothing is decided: %d of %d coordinators answer, and it takes %d. What runs goes on, what is held stays held", up, all, majority).
		WithCommand("start %s again, with its data: the record is there", strings.Join(silent, " or "))
}

// SelfPath is the route on which a coordinator reports its own state to the others.
const SelfPath = "/v1/self"

// ServeSelf answers another coordinator's question for this one's state.
func (mb *Members) ServeSelf(w http.ResponseWriter, caller pki.Principal) {
	if caller.Role != pki.RoleCoordinator {
		rpc.WriteError(w, errs.New(errs.Forbidden, "%s may not ask for %s: it takes a caller of the role coordinator", caller, SelfPath))
		return
	}
	self := api.ClusterStatus{Leader: mb.node.Leader().Name, Term: mb.node.Term(), Index: mb.node.Applied()}
	self.Coordinators = []api.CoordinatorState{mb.Self()}
	_ = json.NewEncoder(w).Encode(self) // a coordinator that hung up asks again
}

// CertificateReasons returns a reason if a member's certificates are close to expiry. That means renewal has failed,
// because members start renewing after a third of the lifetime.
func CertificateReasons(role, name string, end, now time.Time) []reason.Reason {
	const soon = pki.MemberLife / 4
	if end.IsZero() || end.Sub(now) > soon {
		return nil
	}
	why := reason.New(reason.CertificateExpires, "%s %s could not renew its certificates", role, name).
		WithCommand("check its clock and its log: journalctl -u drover-%s", role)
	why.Since, why.Until = end.Add(-soon), end
	return []reason.Reason{why}
}

// coordinatorReasons says what is wrong with one coordinator.
func coordinatorReasons(c api.CoordinatorState) []reason.Reason {
	if c.Healthy {
		all := CertificateReasons("coordinator", c.Name, c.CertificateUntil, time.Now())
		if c.FullDisk != "" {
			why := osfile.DiskProblem(c.FullDisk, "it cannot record decisions")
			why.Text = "coordinator " + c.Name + ": " + why.Text
			all = append(all, why)
		}
		return all
	}
	return []reason.Reason{reason.New(reason.CoordinatorSilent, "coordinator %s does not answer", c.Name).
		WithCommand("see that it runs: systemctl status drover-coordinator")}
}
