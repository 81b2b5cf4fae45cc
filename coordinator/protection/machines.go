package protection

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/protocol"
)

// survivesOneMachine refuses a protection that the loss of one machine would defeat. all are the workloads that are to get
// it, and was is the first of them as it is now. What a workload has already is left to health, so that its settings can
// still be changed.
func (pr *Protector) survivesOneMachine(was record.Workload, all []record.Workload) error {
	if why, host := pr.keysAtRisk(); host != "" && was.Protection == nil {
		return errs.New(errs.Refused, "%s", why.Text).WithNext("%s", why.Command)
	}
	w, view := all[0], pr.View(time.Now())
	if !w.Auto() || was.Auto() && slices.Equal(was.Protection.To, w.Protection.To) {
		return nil
	}
	for _, one := range all {
		view.Workloads[one.Name] = one
	}
	const remedy = "run three coordinators on three machines: drover token new --role coordinator; or leave out --auto"
	hosts, _ := view.PointHosts(w)
	switch {
	case pr.node.Level() == protocol.Previous && !was.Auto() && !fleet.OutlivesOne(pr.node.Servers()):
		return errs.New(errs.Refused, "with --auto, the loss of a coordinator would freeze %s: until the upgrade is finished, "+
			"only the coordinators renew a lease", w.Name).WithNext("upgrade the hosts that drover status names; or " + remedy)
	case len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h Host) bool { return !h.NeededForMajority }):
		return errs.New(errs.Refused, "with --auto, the loss of %s would freeze %s: it would store its points, and the coordinators have no majority without it",
			hosts[0].Name, w.Name).WithNext("let another host store them; or " + remedy)
	case view.Hosts[w.Owner].NeededForMajority && !was.Auto():
		return errs.New(errs.Refused, "%s could not fail over: the coordinators have no majority without its host %s", w.Name, w.Owner).WithNext(remedy)
	}
	return nil
}

// keysAtRisk returns a reason if one machine may have every key of the restore points. host is the host on that machine, if
// any: any workload can move there, and would then be lost together with its keys. Without such a host it takes two
// losses, or one that drover cannot see, such as that of a hypervisor.
func (pr *Protector) keysAtRisk() (why reason.Reason, host string) {
	coordinators := pr.node.Servers()
	var key recoverykey.Public
	var apart bool
	pr.node.Read(func(s *record.State) {
		key, apart = s.RecoveryKey, s.RecoveryKeyApart
		for _, h := range node.Sorted(s.Hosts) {
			if !slices.ContainsFunc(coordinators, func(c consensus.Server) bool { return !pr.fleet.SharesMachine(h, c) }) {
				host = h.Name
			}
		}
	})
	switch {
	case apart || len(coordinators) == 0 || len(coordinators) > 1 && host == "":
		return why, ""
	case host != "":
		why = reason.New(reason.PointKeysAtRisk, "the loss of %s would take its services and the only coordinator, "+
			"and no key of the restore points is known to be elsewhere", host)
	default:
		why = reason.New(reason.PointKeysAtRisk, "no key of the restore points is known to be elsewhere than on %s, the only coordinator: "+
			"if it is lost together with a host, that host's services cannot be recovered", coordinators[0].Name)
	}
	first := "move the recovery key off the cluster's machines, and say so: drover cluster recovery-key " + string(key)
	if key == "" {
		first = "make a recovery key on a machine outside the cluster: drover cluster recovery-key FILE"
	}
	return why.WithCommand("%s; or let a coordinator join on another machine: drover token new --role coordinator", first), host
}

// Report adds to the cluster's status that the keys of restore points are at risk, if any workload is protected.
func (pr *Protector) Report(st *api.ClusterStatus) {
	protected := false
	pr.node.Read(func(s *record.State) { protected = len(slices.Collect(s.Protected())) > 0 })
	if why, _ := pr.keysAtRisk(); protected && why.Code != "" {
		st.Reasons = append(st.Reasons, why)
	}
}
