package coordinator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/reason"
	"drover/internal/workload"
)

// seeWorker is the advice for a silent host.
const seeWorker = "see that its worker runs: systemctl status drover-worker"

// wayOut returns the advice for a silent host that may never return.
func wayOut(host string) string {
	return seeWorker + "; if the machine is off for good: drover host rm " + host + " --off"
}

// whySilent says since when a host has not been heard of. A new leader has heard of none before it began to lead.
func (p *presence) whySilent(host string) reason.Reason {
	why := reason.New(reason.HostSilent, "host %s has not been heard of", host).WithCommand("%s", wayOut(host))
	if p.doubled(host) {
		why = twoMachines(host)
	}
	if why.Since = p.of(host).At; why.Since.IsZero() {
		why.Since = p.since
	}
	return why
}

// hostReasons returns why a host is silent or accepts no new workloads.
func (l *lead) hostReasons(h record.Host, now time.Time) (why []reason.Reason) {
	if l.presence.silent(h.Name, now) {
		why = append(why, l.presence.whySilent(h.Name))
	}
	if h.Cordoned {
		cordoned := reason.New(reason.HostCordoned, "host %s is cordoned: it gets no new workloads", h.Name).WithCommand("drover uncordon %s", h.Name)
		cordoned.Since = h.CordonAt
		why = append(why, cordoned)
		if names := l.leavingPoints(h.Name); len(names) > 0 {
			leaving := reason.New(reason.WaitsForPoints, "restore points of %s are yet to go from %s to other hosts", listed(names), h.Name).
				WithCommand("drover points %s shows where they are", names[0])
			leaving.Since = h.CordonAt
			why = append(why, leaving)
		}
	}
	return why
}

// listed joins names, the first few of many.
func listed(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d others", strings.Join(names[:most], ", "), len(names)-most)
}

// troubleOf passes on what the workload's host says is wrong with it.
func troubleOf(w record.Workload, st workload.Status) []reason.Reason {
	if st.Trouble == "" {
		return nil
	}
	return []reason.Reason{{
		Code: reason.WorkloadTrouble, Text: w.Owner + ": " + st.Trouble, Since: st.TroubleSince,
		Command: "the host tries again every second; its log has more: journalctl -u drover-worker",
	}}
}

// unconfirmed says that a host was told to start a workload, and has not said whether it did.
func unconfirmed(w record.Workload) reason.Reason {
	why := reason.New(reason.WaitsForHost, "host %s has not said yet whether %s runs", w.Owner, w.Name)
	why.Since = w.Since
	return why
}

// lost says that a workload went down with its host. The advice leaves out its command, which may hold secrets: reasons
// also go to webhooks.
func lost(w record.Workload) reason.Reason {
	why := reason.New(reason.WorkloadLost, "%s went down with host %s", w.Name, w.Owner).
		WithCommand("drover show %s prints the command that starts it anew; drover restore %[1]s --host HOST --dir DIR brings it "+
			"back from a checkpoint; drover rm %[1]s forgets it", w.Name)
	why.Since = w.Since
	return why
}

// takenForDead returns the reason for a tree that was stopped because its host was wrongly declared off.
func takenForDead(w record.Workload) reason.Reason {
	return reason.New(reason.WorkloadFenced, "host %s was taken for dead, and has stopped its tree of %s since", w.Owner, w.Name).
		WithCommand("drover continue %s lets it go on", w.Name)
}

// missing says that a host answers and does not have a workload that it should.
func missing(w record.Workload) reason.Reason {
	return reason.New(reason.WorkloadLost, "host %s answers, and knows nothing of %s", w.Owner, w.Name).
		WithCommand("look on %s whether it still runs; drover rm --force %s forgets it", w.Owner, w.Name)
}

// migrationReasons says what a migration waits for, and why it was aborted or its workload given back to the source.
func migrationReasons(m record.Migration, waits []reason.Reason) (all []reason.Reason) {
	if !m.Phase.Final() {
		all = append(all, waits...)
	}
	if why := m.Why(); why.Code != "" {
		if why.Command == "" {
			why = why.WithCommand("to try again: drover migrate %s --to %s", m.Workload, m.Target)
		}
		all = append(all, why)
	}
	return all
}

// clusterReasons says what is not as it should be among the coordinators.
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
	if _, older := commonFormat(s.Coordinators); len(older) > 0 {
		all = append(all, reason.New(reason.OlderRelease, "%s: an older release than the others'; what is new can be used once all coordinators are upgraded",
			strings.Join(older, ", ")).WithCommand("install the release that the others run"))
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

// fleetReasons says which hosts are not heard of, and which workloads are lost.
func (c *Coordinator) fleetReasons(l *lead, now time.Time) (all []reason.Reason) {
	c.node.Read(func(s *record.State) {
		for _, name := range slices.Sorted(maps.Keys(s.Hosts)) {
			if l.presence.silent(name, now) {
				all = append(all, l.whyHostSilent(s, name))
			}
		}
		if gone := s.Lost(); len(gone) > 0 {
			all = append(all, reason.New(reason.WorkloadLost, "%d of the workloads went down with their hosts, %s among them", len(gone), gone[0]).
				WithCommand("drover show %s says what can be done", gone[0]))
		}
	})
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
