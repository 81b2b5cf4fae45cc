package moves

import (
	"strings"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// Mates is what a driver knows of the migrations that share its verdict. It is zero for a workload that moves alone.
type Mates struct {
	Awaited []string // the workloads that have yet to ask for the set's next step
	Shared  []string // their volumes whose files every host sees; no decision depends on them any more
	Crashed bool     // one of them has died on the target, and stays there
	Live    bool     // one of them moves live
}

func otherMembersOf(s *record.State, m record.Migration) (members Mates) {
	for _, member := range s.Mates(m) {
		if member.Ballot == nil && member.Proven == nil {
			members.Awaited = append(members.Awaited, member.Workload)
		}
		members.Shared = append(members.Shared, s.Workloads[member.Workload].Spec.Shared()...)
		members.Crashed = members.Crashed || member.Crash.Code != ""
		members.Live = members.Live || !member.Options.IsCold()
	}
	return members
}

// epochsOfMembers returns workerapi.Inventory.Members for a migration.
func epochsOfMembers(s *record.State, m record.Migration) map[string]migration.Epoch {
	if len(m.With) == 0 {
		return nil
	}
	epochs := map[string]migration.Epoch{}
	for _, member := range s.Mates(m) {
		epochs[member.Workload] = member.Epoch
	}
	return epochs
}

// Restarting returns workerapi.OpenRequest.Restarting for a migration.
func Restarting(s *record.State, m record.Migration) (cold []migration.ID) {
	all := append([]migration.ID{m.ID}, m.With...)
	for _, id := range all {
		if s.Migrations[id].Options.IsCold() {
			cold = append(cold, id)
		}
	}
	if len(cold) == len(all) {
		return nil
	}
	return cold
}

// waitForMembers waits until the other members have come as far as this one. until ends the sentence that says so.
func (v *View) waitForMembers(until string) Action {
	why := reason.New(reason.WaitsForSet, "%s moves with %s, and waits until all %s", v.Migration.Workload, strings.Join(v.Mates.Awaited, ", "), until)
	return Action{Do: Wake, At: v.Now.Add(idle), Why: why}
}

// reclaim proposes RECLAIM. In a set that ends the other members' trees on the target, so their source must be there to
// take over. If it is gone, those trees are the last copies, and only the dead member goes back. The source of a wholly
// cold move holds only files, which outlast a reboot.
func (v *View) reclaim(step record.Step) []Action {
	switch s := v.Source; {
	case len(v.Migration.With) == 0 || v.Target.Rebooted:
	case s.Removed || s.Rebooted && (!v.cold() || v.Mates.Live) || s.Absent || !s.Lost.IsZero() && v.Now.Sub(s.Lost) >= silenceWhileCopying:
		step.Alone = true
	case !s.Known || !s.Lost.IsZero():
		return append(v.waitForHost(s), Action{Do: Look, Role: migration.Source})
	}
	return []Action{v.step(step)}
}
