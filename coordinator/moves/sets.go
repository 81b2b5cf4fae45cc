package moves

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// member is a workload that is to move, as its source has inspected it.
type member struct {
	record.Workload
	inv workerapi.Inventory
	// asked is false if the workload is a member only because the doctor found it tied to another, and the request does
	// not allow such additions. The move is then refused.
	asked bool
	mode  migration.Mode // how the request may move it
}

// set is the workloads of one move. The first is the one that was named.
type set struct {
	members []member
	alone   bool           // the others were left behind on purpose
	resets  bool           // the move may reset connections
	picks   bool           // see picksTargets
	keeps   bool           // see workerapi.KeepClients
	drains  bool           // its host is being emptied, and will forward no published port
	ranks   map[string]int // if members move cold: each one's workerapi.MoveOptions.Rank
	failed  reasons        // the members that restart because an earlier attempt has failed
	checked *sync.Map      // has the Examination of each memberCheck that the request has made
}

// memberCheck is one question to a target.
type memberCheck struct {
	member, target string
	cold           bool
}

func newSet(members ...member) *set { return &set{members: members, checked: new(sync.Map)} }

func (s *set) has(name string) bool {
	return slices.ContainsFunc(s.members, func(m member) bool { return m.Name == name })
}

// gather inspects w and all that have to move with it: those that req names, the members of their sets on this host, and
// those that the doctor finds tied to any of them. Only a plan takes the last kind along without being asked.
func (mv *Moves) gather(ctx context.Context, w record.Workload, req api.MigrateRequest) (*set, error) {
	want, err := req.Set.Checked()
	if err != nil {
		return nil, err
	}
	s := newSet(member{Workload: w, asked: true})
	s.alone, s.resets = want.Alone, req.Options.ResetConnections
	s.picks, s.keeps = mv.picksTargets(req), mv.keepsClients(req.Options)
	s.drains = mv.isDrain(req)
	if err := mv.enlist(s, want.With, true); err != nil {
		return nil, err
	}
	for done, asked := 0, true; done < len(s.members); asked = req.Plan != "" {
		for i := done; i < len(s.members) && !s.alone; i++ {
			if err := mv.enlist(s, mv.beside(s.members[i].Workload), asked); err != nil {
				return nil, err
			}
		}
		fresh := s.members[done:]
		for i := range fresh {
			fresh[i].mode = modeOf(fresh[i].Workload, req)
		}
		if err := mv.inspectAll(ctx, fresh); err != nil || s.alone {
			return s, err
		}
		done = len(s.members)
		if err := mv.enlist(s, mv.tiedTo(fresh), req.Plan != ""); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// beside returns the living members of w's set on its host.
func (mv *Moves) beside(w record.Workload) (names []string) {
	mv.node.Read(func(s *record.State) {
		for _, other := range s.SetOf(w) {
			if other.Owner == w.Owner && !other.Ended() {
				names = append(names, other.Name)
			}
		}
	})
	return names
}

// tiedTo returns the workloads that the members' findings name. It leaves out trees that the record has elsewhere.
func (mv *Moves) tiedTo(members []member) (names []string) {
	for _, m := range members {
		for _, f := range m.inv.Findings {
			if f.With == "" {
				continue
			}
			if w, err := mv.node.Workload(f.With); err == nil && w.Owner == m.Owner && !w.Ended() {
				names = append(names, f.With)
			}
		}
	}
	return names
}

// enlist adds workloads to a set.
func (mv *Moves) enlist(s *set, names []string, asked bool) error {
	first := s.members[0]
	for _, name := range names {
		if s.has(name) {
			continue
		}
		w, err := mv.Movable(name, Anywhere)
		switch {
		case err != nil:
			return errs.New(errs.KindOf(err), "%s moves with %s: %w", first.Name, name, err)
		case w.Owner != first.Owner:
			return errs.New(errs.Conflict, "%s cannot move with %s: it is on %s, not on %s", name, first.Name, w.Owner, first.Owner).
				WithNext("leave it out, or bring it there first: drover migrate %s --to %s", name, first.Owner)
		case mv.dryRuns.Taken(name):
			return errDryRun(name)
		case len(s.members) == api.MaxSet:
			return errs.New(errs.Refused, "%s is tied to more than %d services, and no more can move together", first.Name, api.MaxSet-1).
				WithNext("give some of them an address of their own, and let the others use that")
		}
		s.members = append(s.members, member{Workload: w, asked: asked})
	}
	return nil
}

func (mv *Moves) inspectAll(ctx context.Context, members []member) error {
	var inspections errgroup.Group
	for i := range members {
		inspections.Go(func() (err error) {
			members[i].inv, err = mv.Inspect(ctx, members[i].Workload)
			return err
		})
	}
	return inspections.Wait()
}

// checkSet has a target check all members. The result is the first one's, with the findings of the whole set.
func (mv *Moves) checkSet(ctx context.Context, s *set, to string) (Examination, error) {
	all := make([]examinedMember, len(s.members))
	var checks errgroup.Group
	for i, m := range s.members {
		checks.Go(func() (err error) {
			all[i].Workload = m.Workload
			all[i].exam, err = mv.checkMember(ctx, s, m, to)
			return err
		})
	}
	err := checks.Wait()
	exam := all[0].exam
	if err != nil {
		exam.targetChecked = false
		return exam, err
	}
	exam.objectionsByMember = reasons{}
	for _, m := range all {
		if why, _ := m.exam.Objections(); !m.exam.Unfinished() {
			exam.objectionsByMember.add(m.Name, why)
		}
	}
	if len(all) == 1 {
		exam.Findings = slices.Concat(exam.Findings, exam.describeReplaced())
		return exam, nil
	}
	together := slices.Concat(mv.checkTogether(s, to), s.describeMixed(), exam.describeReplaced())
	exam.ranks, exam.otherMembers = s.ranks, all[1:]
	exam.ownFindings = slices.Concat(together, exam.Findings)
	exam.Findings = slices.Concat(together, findingsOfSet(all))
	return exam, nil
}

// checkMember has a target check one member of a set, unless it has done so for this request.
func (mv *Moves) checkMember(ctx context.Context, s *set, m member, to string) (Examination, error) {
	question := memberCheck{m.Name, to, m.inv.Cold}
	if known, ok := s.checked.Load(question); ok {
		return known.(Examination), nil
	}
	m.inv.Findings = s.weigh(s.forClients(m))
	m.inv.SetAddresses, m.inv.Members = s.addressesBeside(m.Name), s.epochsBeside(m.Name)
	exam, err := mv.CheckTarget(ctx, m.Workload, to, m.inv)
	if err != nil {
		return exam, err
	}
	exam.overlook(mv.replacedOn(to, s))
	if s.resets && !m.inv.Cold {
		exam.acceptResets()
	}
	s.checked.Store(question, exam)
	return exam, nil
}

// examinedMember is another member of an examined workload's set.
type examinedMember struct {
	record.Workload
	exam Examination
}

// OtherMembers returns the workloads that move with the examined one.
func (e Examination) OtherMembers() (names []string) {
	for _, m := range e.otherMembers {
		names = append(names, m.Name)
	}
	return names
}

// Inventories returns the inventories of the other members, by name.
func (e Examination) Inventories() map[string]workerapi.Inventory {
	all := map[string]workerapi.Inventory{}
	for _, m := range e.otherMembers {
		all[m.Name] = m.exam.Inventory
	}
	return all
}

// OwnFindings returns the findings without those about the other members.
func (e Examination) OwnFindings() []workerapi.Finding {
	if len(e.otherMembers) == 0 {
		return e.Findings
	}
	return e.ownFindings
}

// weigh returns a member's findings, after clearing the objections and warnings that no longer apply because the other
// members move too.
func (s *set) weigh(findings []workerapi.Finding) (left []workerapi.Finding) {
	for _, f := range findings {
		switch {
		case f.Check == workerapi.CheckClients && f.Grade == workerapi.Warning && !f.Strands && len(s.members) > 1:
			f.Grade, f.Mend, f.Detail = "", "", "the members of its set still reach it; "+f.Detail
		case f.With == "" || !s.has(f.With):
		case f.Check == workerapi.CheckSet:
			f.Grade, f.Mend = "", ""
		case f.Check == workerapi.CheckCold:
			f = workerapi.Finding{Check: f.Check, Host: f.Host, Verdict: workerapi.Go, Detail: f.With + " depends on it, and is stopped first"}
		case f.Check == "volumes":
			f = workerapi.Finding{Check: f.Check, Host: f.Host, Verdict: workerapi.Go, Detail: "the files that it shares with " + f.With + " move with both"}
		default:
			f = workerapi.Finding{Check: f.Check, Host: f.Host, Verdict: workerapi.Go, Detail: "its connections that need " + f.With + " move with both"}
		}
		left = append(left, f)
	}
	return left
}

// addressesBeside returns the addresses that other members bring into the target's own network.
func (s *set) addressesBeside(name string) (all []string) {
	for _, m := range s.members {
		if addr, has := m.addressOnHost(); has && m.Name != name {
			all = append(all, addr.String())
		}
		for _, gateway := range m.inv.Container.HostAddresses() {
			all = append(all, gateway.String())
		}
	}
	return all
}

// addressOnHost returns the member's address, if that is in its host's own network.
func (m member) addressOnHost() (addr netip.Addr, has bool) {
	prefix, err := netip.ParsePrefix(m.Spec.Address)
	return prefix.Addr(), err == nil && (!m.inv.OwnNetNS || m.Spec.IsContainer())
}

// epochsBeside returns workerapi.Inventory.Members for the named member.
func (s *set) epochsBeside(name string) map[string]migration.Epoch {
	if len(s.members) == 1 {
		return nil
	}
	epochs := map[string]migration.Epoch{}
	for _, m := range s.members {
		if m.Name != name {
			epochs[m.Name] = m.Epoch
		}
	}
	return epochs
}

// checkTogether says whether the members can move together at all.
func (mv *Moves) checkTogether(s *set, to string) (all []workerapi.Finding) {
	first := s.members[0]
	refuse := func(host, fix, format string, args ...any) {
		all = append(all, workerapi.Finding{Check: workerapi.CheckSet, Host: host, Verdict: workerapi.NoGo, Mend: fix, Detail: fmt.Sprintf(format, args...)})
	}
	var others, unasked, how []string
	for _, m := range s.members {
		if m.Name != first.Name {
			others = append(others, m.Name)
		}
		if !m.asked {
			unasked = append(unasked, m.Name)
		}
		for _, f := range m.inv.Findings {
			if f.Check == workerapi.CheckSet && !slices.Contains(how, f.Detail) {
				how = append(how, f.Detail)
			}
		}
	}
	if most := 3; len(how) > most {
		how = append(how[:most], fmt.Sprintf("and %d more such ties", len(how)-most))
	}
	if len(unasked) > 0 {
		refuse(first.Owner, fmt.Sprintf("move them together: drover migrate %s --to %s --with %s", first.Name, to, strings.Join(others, ",")),
			"it would leave %s behind: %s", strings.Join(unasked, " and "), strings.Join(how, "; "))
	}
	if len(all) == 0 {
		all = append(all, workerapi.Finding{
			Check: workerapi.CheckSet, Host: first.Owner, Verdict: workerapi.Go, Detail: "it moves with " + strings.Join(others, " and ") + ", under one verdict",
		})
	}
	return all
}
