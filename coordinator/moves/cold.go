package moves

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// Cold reports whether the examined workload moves cold. Other members of its set may differ; see Restarts.
func (e Examination) Cold() bool { return e.Inventory.Cold }

// Restarts names the members that move cold, which may include the examined workload.
func (e Examination) Restarts() (names []string) {
	if e.Cold() {
		names = append(names, e.Inventory.Workload)
	}
	for _, m := range e.otherMembers {
		if m.exam.Cold() {
			names = append(names, m.Name)
		}
	}
	return names
}

// modeOf returns how a request may move a workload. Only a plan uses the workload's fallback.
func modeOf(w record.Workload, req api.MigrateRequest) migration.Mode {
	mode, planned := req.Options.Mode, req.Plan != ""
	switch {
	case mode == migration.Cold:
		return mode
	case req.Options.LeavesStopped(), planned && w.Spec.Fallback == workload.Stay:
		return migration.Live
	case mode == "" && planned && w.Spec.Fallback == workload.MoveCold:
		return migration.Auto
	}
	return mode
}

// checkModes is the target's part of Examine, for the kinds of move that the members' modes allow.
func (mv *Moves) checkModes(ctx context.Context, all *set, to string) (Examination, error) {
	if all.members[0].mode == migration.Cold {
		return mv.checkTargets(ctx, all.withCold(all.everyone("")), to, mv.checkSet)
	}
	live, refused := mv.checkTargets(ctx, all, to, mv.checkSet)
	if !slices.ContainsFunc(all.members, member.mayRestart) || refused == nil || errs.KindOf(refused) != errs.Refused {
		return live, refused
	}
	if all.picks && !errors.As(refused, new(UnmovableError)) {
		if _, err := mv.checkTargets(ctx, all, Anywhere, mv.checkSet); err == nil { // the plan will move it live to another host
			return live, refused
		}
	}
	return mv.checkTargets(ctx, all, to, mv.checkFallback)
}

// checkFallback is checkSet for a move in which the members restart that cannot move live to that target.
func (mv *Moves) checkFallback(ctx context.Context, s *set, to string) (Examination, error) {
	live, err := mv.checkSet(ctx, s, to)
	notLive := live.objectionsByMember
	switch {
	case err != nil && errs.KindOf(err) == errs.Refused:
		notLive = s.everyone(err.Error())
	case err != nil:
		return live, err
	}
	maps.Copy(notLive, s.failed)
	cold := s.mustRestart(notLive, mv.node.Level() > protocol.Previous)
	if len(cold) == 0 && len(s.failed) > 0 {
		return Examination{}, errs.New(errs.Refused, "a member of its set would have to restart too, and has no --fallback cold")
	}
	if len(cold) == 0 {
		return live, err
	}
	return mv.checkSet(ctx, s.withCold(cold), to)
}

func (m member) mayRestart() bool { return m.mode == migration.Auto }

// reasons says why members of a set move cold, by their names. A reason is "" if they were asked to.
type reasons map[string]string

// everyone gives all members the same reason.
func (s *set) everyone(why string) reasons {
	all := reasons{}
	for _, m := range s.members {
		all[m.Name] = why
	}
	return all
}

// mustRestart returns the members that cannot move live, and those that cannot keep running without them. It returns none
// if one of them may not restart. Unless the cluster mixes live and cold moves, all restart if one does.
func (s *set) mustRestart(notLive reasons, mixes bool) reasons {
	cold := maps.Clone(notLive)
	for known := 0; known < len(cold); {
		known = len(cold)
		for _, restarts := range s.members {
			for _, m := range s.members {
				if cold[restarts.Name] != "" && cold[m.Name] == "" {
					cold.add(m.Name, m.restartsWith(restarts, mixes))
				}
			}
		}
	}
	if slices.ContainsFunc(s.members, func(m member) bool { return cold[m.Name] != "" && !m.mayRestart() }) {
		return nil
	}
	return cold
}

// add notes a reason, unless it is "".
func (r reasons) add(name, why string) {
	if why != "" {
		r[name] = why
	}
}

// restartsWith says why m cannot move live if the other member moves cold, or returns "".
func (m member) restartsWith(cold member, mixes bool) string {
	isAbout := func(f workerapi.Finding) bool { return f.With == m.Name }
	isNeeded := slices.Contains(cold.inv.Uses, m.Name) || slices.Contains(cold.inv.After, m.Name)
	switch {
	case !mixes:
		return cold.Name + " restarts, and a set moves partly cold only once all hosts are upgraded"
	case slices.ContainsFunc(cold.inv.ColdFindings, isAbout):
		return "systemd stops it with " + cold.Name
	case isNeeded && len(m.Spec.Shared()) > 0:
		return cold.Name + " needs it to start, and a rollback could not undo what it writes to a :shared volume meanwhile"
	case m.Project() != "" && m.Project() == cold.Project():
		return "it is in one compose project with " + cold.Name
	case mayShareNetwork(m.inv.Container, cold.inv.Container):
		return "it is in one network with the container " + cold.Name + ", whose restart may change the addresses there"
	case cold.Spec.IsContainer() && cold.Spec.Address != "" && m.Spec.Address == "":
		return "its clients may use the address of the container " + cold.Name
	}
	return ""
}

// mayShareNetwork reports whether two containers are on one bridge, or one of them joins another's network. Either may be nil.
func mayShareNetwork(a, b *workerapi.Container) bool {
	if a == nil || b == nil {
		return false
	}
	for name := range a.Networks {
		if len(b.Networks[name]) > 0 {
			return true
		}
	}
	return a.NetworkOf != "" || b.NetworkOf != ""
}

// picksTargets reports whether a request is from a plan that tries another host after a refusal. A plan that is not
// recorded, as in a dry run, is assumed to do so.
func (mv *Moves) picksTargets(req api.MigrateRequest) (picks bool) {
	mv.node.Read(func(s *record.State) {
		p, recorded := s.Plans[req.Plan]
		picks = req.Plan != "" && (!recorded || p.Spec.Drain != "" && len(p.Spec.DrainTo) != 1)
	})
	return picks
}

// withCold returns the set with the inventories of a cold move for some or all of its members.
func (s *set) withCold(cold reasons) *set {
	out := *s
	out.members = slices.Clone(s.members)
	inventories := map[string]workerapi.Inventory{}
	for i, m := range s.members {
		inventories[m.Name] = m.inv
		why, restarts := cold[m.Name]
		if !restarts {
			continue
		}
		inv := m.inv.ForCold()
		if why != "" {
			inv.Findings = slices.Insert(inv.Findings, 0, workerapi.Finding{
				Check: workerapi.CheckCold, Host: m.Owner, Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "it cannot move live: " + why,
			})
		}
		out.members[i].inv = inv
	}
	if len(s.members) > 1 {
		out.ranks = status.SetRanks(inventories)
	}
	return &out
}

// describeMixed says which members restart and which move live, if there are both.
func (s *set) describeMixed() (all []workerapi.Finding) {
	var cold, live []string
	for _, m := range s.members {
		if m.inv.Cold {
			cold = append(cold, m.Name)
		} else {
			live = append(live, m.Name)
		}
	}
	if len(cold) == 0 || len(live) == 0 {
		return nil
	}
	return []workerapi.Finding{{
		Check: workerapi.CheckSet, Host: s.members[0].Owner, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "restarted: " + strings.Join(cold, ", ") + "; moved live: " + strings.Join(live, ", ") + "; all pause until the restart is over",
	}}
}
