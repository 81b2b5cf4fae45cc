package barrier

import (
	"context"
	"errors"
	"slices"
	"sync"

	"drover/internal/model/migration"
	"drover/internal/wait"
)

var (
	// ErrAgain means that another member has begun the next attempt.
	ErrAgain = errors.New("another service of its set has to begin again")
	// ErrLeft means that another member will not come.
	ErrLeft = errors.New("another service of its set has failed")
)

// Point is a place in an attempt at which all members wait for each other.
type Point string

// Sets holds the sets of a host. The zero value is ready to use.
type Sets struct {
	mu    sync.Mutex
	bySet map[migration.ID]*group // keyed by the smallest migration id of each set
}

// group is the state of one set. Sets.mu guards it.
type group struct {
	size    int
	members []*Member // that have joined, including those that have left
	attempt int       // the latest that a member has begun
	left    int
	arrived map[stop][]*Member
	pools   map[stop]*pool
	changed wait.Signal
}

// stop is a point of one attempt.
type stop struct {
	attempt int
	point   Point
}

// Member is one session's part in a set. A nil Member moves alone, and never waits.
type Member struct {
	sets    *Sets
	set     migration.ID
	group   *group
	attempt int
	left    bool
	follows bool // see Follow
}

// Join adds migration id to the set of those in with. It returns nil if with is empty. The caller must Leave.
func (r *Sets) Join(id migration.ID, with []migration.ID) *Member {
	if len(with) == 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	m := &Member{sets: r, set: min(id, slices.Min(with))}
	m.group = r.bySet[m.set]
	if m.group == nil {
		m.group = &group{size: len(with) + 1, arrived: map[stop][]*Member{}, pools: map[stop]*pool{}}
		if r.bySet == nil {
			r.bySet = map[migration.ID]*group{}
		}
		r.bySet[m.set] = m.group
	}
	m.group.members = append(m.group.members, m)
	return m
}

// Wait returns nil once all members have come to p in this attempt. It fails with ErrAgain or ErrLeft if they never
// will.
func (m *Member) Wait(ctx context.Context, p Point) error {
	for m != nil {
		changed, err := m.arrive(p)
		if changed == nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Reach is Wait without the wait. It reports whether all members have come to p.
func (m *Member) Reach(p Point) bool {
	if m == nil {
		return true
	}
	changed, err := m.arrive(p)
	return changed == nil && err == nil
}

// arrive notes that m is at p. It returns the result of the barrier, or a channel to wait on.
func (m *Member) arrive(p Point) (<-chan struct{}, error) {
	m.sets.mu.Lock()
	defer m.sets.mu.Unlock()
	r := m.group
	if m.follows {
		m.attempt = r.attempt
	}
	at := stop{m.attempt, p}
	if r.left == 0 && r.attempt == m.attempt && !slices.Contains(r.arrived[at], m) {
		r.arrived[at] = append(r.arrived[at], m)
		r.changed.Broadcast()
	}
	switch {
	case r.hasPassed(at):
		return nil, nil
	case r.left > 0:
		return nil, ErrLeft
	case r.attempt > m.attempt:
		return nil, ErrAgain
	}
	return r.changed.Next(), nil
}

// hasPassed reports whether no member has yet to come to a stop.
func (r *group) hasPassed(at stop) bool {
	come := len(r.arrived[at])
	for _, m := range r.members {
		if m.follows && !slices.Contains(r.arrived[at], m) {
			come++
		}
	}
	return come == r.size
}

// Follow makes m count as having come to every point of every attempt. It can still wait for the others, in whatever attempt
// they come, and must still Leave.
func (m *Member) Follow() {
	if m == nil {
		return
	}
	m.sets.mu.Lock()
	defer m.sets.mu.Unlock()
	m.follows = true
	m.group.changed.Broadcast()
}

// Again begins the next attempt, and makes the others do so. last is the final point of an attempt. If all members have
// passed it, it is too late to retry, and Again returns false.
func (m *Member) Again(last Point) bool {
	if m == nil {
		return true
	}
	m.sets.mu.Lock()
	defer m.sets.mu.Unlock()
	r := m.group
	if r.hasPassed(stop{m.attempt, last}) {
		return false
	}
	m.attempt++
	r.attempt = max(r.attempt, m.attempt)
	r.changed.Broadcast()
	return true
}

// Leave ends m's part, so that nobody waits for it. It is idempotent.
func (m *Member) Leave() {
	if m == nil {
		return
	}
	m.sets.mu.Lock()
	defer m.sets.mu.Unlock()
	if m.left {
		return
	}
	m.left = true
	m.group.left++
	if m.group.left == len(m.group.members) {
		delete(m.sets.bySet, m.set)
	}
	m.group.changed.Broadcast()
}
