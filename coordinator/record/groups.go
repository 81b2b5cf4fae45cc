package record

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// GroupSet changes the rules and the members of a group.
type GroupSet struct {
	api.GroupChange
}

func (GroupSet) kind() Type        { return TypeGroupSet }
func (g GroupSet) subject() string { return g.Name }

func (g GroupSet) apply(s *State, _ meta) error {
	if err := g.check(s); err != nil {
		return err
	}
	rules, had := s.Groups[g.Name]
	if g.Dissolve {
		rules = api.GroupRules{}
		for name, w := range s.Workloads {
			if w.Group == g.Name {
				g.Remove = append(g.Remove, name)
			}
		}
		if !had && len(g.Remove) == 0 {
			return unknown("group", g.Name)
		}
	}
	if g.Apart != nil {
		rules.Apart = *g.Apart
	}
	if g.Moving != nil {
		rules.Moving = *g.Moving
	}
	groups := map[string]api.GroupRules{}
	maps.Copy(groups, s.Groups)
	if groups[g.Name] = rules; rules == (api.GroupRules{}) {
		delete(groups, g.Name)
	}
	s.Groups = groups
	s.setGroup(g.Remove, "")
	s.setGroup(g.Add, g.Name)
	return nil
}

func (g GroupSet) check(s *State) error {
	for _, name := range slices.Concat(g.Add, g.Remove) {
		switch w, ok := s.Workloads[name]; {
		case !ok:
			return unknown("service", name)
		case w.Group != "" && w.Group != g.Name:
			return conflict("%s is in group %s, and a service is in one group at most", name, w.Group).
				WithNext("drover group set %s --remove %s", w.Group, name)
		}
	}
	return g.Check()
}

func (s *State) setGroup(workloads []string, group string) {
	for _, name := range workloads {
		w := s.Workloads[name]
		w.Group = group
		s.put(w)
	}
}

// GroupAllows returns an error if w's group is at its limit of concurrent moves. A maintenance's restart counts as one.
func (s *State) GroupAllows(w Workload) error {
	limit := s.Groups[w.Group].Moving
	if limit == 0 {
		return nil
	}
	moving := s.restarting(w.Group)
	for _, m := range s.Migrations {
		if !m.Phase.Final() && s.Workloads[m.Workload].Group == w.Group {
			moving = append(moving, m.Workload)
		}
	}
	if len(moving) < limit {
		return nil
	}
	slices.Sort(moving)
	return conflict("%s cannot move now: group %s moves %d at once, and is moving %s",
		w.Name, w.Group, limit, strings.Join(moving, ", ")).
		WithNext("wait for that, or drover group set %s --moving %d", w.Group, len(moving)+1)
}

// PlanLimit sets the fleet's limit of moves.
type PlanLimit struct {
	api.PlanLimit
}

func (PlanLimit) kind() Type        { return TypePlanLimit }
func (p PlanLimit) subject() string { return strconv.Itoa(p.Moves) }

func (p PlanLimit) apply(s *State, _ meta) error {
	if p.Moves < 0 || p.Moves > api.MaxMoving {
		return errs.New(errs.Invalid, "the fleet's limit is %d moves, not 1 to %d", p.Moves, api.MaxMoving)
	}
	s.PlanLimit = p.Moves
	return nil
}
