package prepare

import (
	"context"
	"fmt"
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
)

// Processes and files keep their numbers when they move, and hosts that have aged differently give one number to different
// accounts. So an account of this host makes room, with all its files. That takes two passes, because two accounts may have
// to swap their numbers: first to spare ones, then to the wanted ones. Within a pass no number is both left and taken, so a
// pass that was interrupted can be repeated.

// move gives an account another number.
type move struct {
	Kind workerapi.MissingKind `json:"kind"` // MissingUser or MissingGroup
	Name string                `json:"name"`
	From int                   `json:"from"`
	To   int                   `json:"to"`
}

// claim is the number that an account has on another host.
type claim struct {
	accounts.Number
	source source
	needs  *workerapi.Needs // nil if no workload is known to need it
}

// claimsOf lists the accounts that the workloads need, and then all others of a host that this one replaces.
func claimsOf(kind workerapi.MissingKind, sources []source) (all []claim) {
	for _, s := range sources {
		for i, n := range s.needs {
			needed := n.Users
			if kind == workerapi.MissingGroup {
				needed = n.Groups
			}
			for _, a := range needed {
				all = append(all, claim{accounts.Number{Name: a.Name, ID: a.ID}, s, &s.needs[i]})
			}
		}
	}
	for _, s := range sources {
		switch {
		case s.isShared:
		case kind == workerapi.MissingGroup:
			for _, g := range s.table.Groups {
				all = append(all, claim{Number: accounts.Number{Name: g.Name, ID: g.ID}, source: s})
			}
		default:
			for _, u := range s.table.Users {
				all = append(all, claim{Number: accounts.Number{Name: u.Name, ID: u.ID}, source: s})
			}
		}
	}
	return slices.DeleteFunc(all, func(c claim) bool { return accounts.IsIdentity(c.Name, c.ID) })
}

// obstacleFunc returns what somebody has to do before an account may get another number, or "".
type obstacleFunc func(kind workerapi.MissingKind, a accounts.Number, spare int) string

// renumbering plans the numbers of either users or groups.
type renumbering struct {
	*plan
	kind     workerapi.MissingKind
	obstacle obstacleFunc

	ids     map[string]int // this host's, before any move
	holders map[int]string // the first name of each of those
	taken   map[int]bool   // here, or on another host
	moved   map[int]int    // the index of its move in makingRoom, by the number that an account leaves

	claimsByName map[string]claim
	claimsByID   map[int]claim
}

// addRenumbering plans the moves for the claims. One that no workload needs is dropped if anything is in its way.
func (p *plan) addRenumbering(kind workerapi.MissingKind, here []accounts.Number, sources []source, obstacle obstacleFunc) {
	r := renumbering{
		plan: p, kind: kind, obstacle: obstacle, ids: map[string]int{}, holders: map[int]string{}, taken: map[int]bool{}, moved: map[int]int{},
		claimsByName: map[string]claim{}, claimsByID: map[int]claim{},
	}
	for _, a := range slices.Backward(here) {
		r.ids[a.Name], r.holders[a.ID], r.taken[a.ID] = a.ID, a.Name, true
	}
	claims := claimsOf(kind, sources)
	for _, c := range claims {
		r.taken[c.ID] = true
	}
	claims = slices.DeleteFunc(claims, func(c claim) bool { return !r.accept(c) })
	for _, c := range claims {
		r.satisfy(c)
	}
}

// accept reports whether a claim is the first for its name and for its number.
func (r *renumbering) accept(c claim) bool {
	other, isClaimed := r.claimsByName[c.Name]
	if !isClaimed {
		other, isClaimed = r.claimsByID[c.ID]
	}
	if !isClaimed {
		r.claimsByName[c.Name], r.claimsByID[c.ID] = c, c
		return true
	}
	if other.Number != c.Number && other.source.Host != c.source.Host && c.needs != nil { // on one host they are two names of an account
		r.add(*c.needs, workerapi.Missing{
			Kind: r.kind, Name: c.Name, Detail: fmt.Sprintf("%d on %s, but %s is %d on %s", c.ID, c.source.Host, other.Name, other.ID, other.source.Host),
			ByHand: "no host can agree with both: prepare one of them for the services of the other, or name only the services of one", Blocks: true,
		})
	}
	return false
}

func (r *renumbering) satisfy(c claim) {
	own, hasName := r.ids[c.Name]
	holder, isTaken := r.holders[c.ID]
	if hasName && own == c.ID || !hasName && !isTaken {
		return
	}
	m := workerapi.Missing{Kind: r.kind, Name: c.Name, Detail: fmt.Sprintf("%d on %s", c.ID, c.source.Host)}
	var leaving []accounts.Number
	if isTaken {
		m.Detail += "; here that is " + holder
		leaving = append(leaving, accounts.Number{Name: holder, ID: c.ID})
	}
	if hasName {
		m.Detail += fmt.Sprintf("; here it has %d", own)
		leaving = append(leaving, accounts.Number{Name: c.Name, ID: own})
	}
	for _, a := range leaving {
		if accounts.IsIdentity("", a.ID) {
			m.ByHand = "give " + a.Name + " another number by hand"
		} else if advice := r.obstacle(r.kind, a, r.spare(a.ID)); advice != "" {
			m.ByHand = advice
		}
	}
	m.Blocks = m.ByHand != ""
	if c.needs != nil {
		r.add(*c.needs, m)
	} else if !m.Blocks {
		r.addOther(m)
	}
	if m.Blocks {
		return
	}
	for _, a := range leaving {
		if _, isMoving := r.moved[a.ID]; !isMoving {
			to := r.spare(a.ID)
			r.taken[to], r.moved[a.ID] = true, len(r.makingRoom)
			r.makingRoom = append(r.makingRoom, move{Kind: r.kind, Name: a.Name, From: a.ID, To: to})
		}
	}
	if hasName {
		first := &r.makingRoom[r.moved[own]]
		if isTaken {
			r.arriving = append(r.arriving, move{Kind: r.kind, Name: c.Name, From: first.To, To: c.ID})
		} else {
			first.To = c.ID
		}
	}
}

func (r *renumbering) spare(like int) int {
	id := accounts.FirstSpare(like)
	for r.taken[id] {
		id++
	}
	return id
}

// finishRenumbering carries out the pass in the history. The files come first: until they are done, nobody else may get a
// number that is being left.
func (t *Target) finishRenumbering(ctx context.Context, j *job) error {
	if len(j.history.Renumbering) == 0 {
		return nil
	}
	users, groups, err := t.Accounts.Numbers(ctx)
	if err != nil {
		return err
	}
	ids := newIDs{users: map[int]int{}, groups: map[int]int{}}
	for _, m := range j.history.Renumbering {
		here, changes := users, ids.users
		if m.Kind == workerapi.MissingGroup {
			here, changes = groups, ids.groups
		}
		if slices.Contains(here, accounts.Number{Name: m.Name, ID: m.From}) { // else an earlier worker has finished it
			changes[m.From] = m.To
			j.say("changing the number of %s %s and its files from %d to %d", m.Kind, m.Name, m.From, m.To)
			t.Log.Warn("renumbering an account", "kind", m.Kind, "name", m.Name, "from", m.From, "to", m.To)
		}
	}
	if err := j.owners.change(ids); err != nil {
		return err
	}
	if err := t.Accounts.Renumber(context.WithoutCancel(ctx), ids.users, ids.groups); err != nil {
		return err
	}
	j.history.Renumbering = nil
	return j.history.save(t.Dir)
}
