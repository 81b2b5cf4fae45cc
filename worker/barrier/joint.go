package barrier

import (
	"context"
	"errors"
	"slices"
	"sync"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// The barriers of a restore, in their order.
const (
	claimed  Point = "claimed"  // all have said which volumes they have
	filled   Point = "filled"   // all files are in place
	prepared Point = "prepared" // all addresses are there, so that a member can bind to another's
	created  Point = "created"  // all containers exist that have a network of their own
	joined   Point = "joined"   // and those that join another's
	rebuilt  Point = "rebuilt"  // all could run
	supplied Point = "supplied" // the members that bring their own files are restored for good
)

// ErrOtherFailed is the error of a member that has given up because another has failed.
var ErrOtherFailed = errors.New("another member of its set has failed")

// restoreGroup is what the members share.
type restoreGroup struct {
	names []string
	turn  sync.Mutex     // see RestoreMember.InTurn
	busy  sync.WaitGroup // see RestoreMember.AwaitRemoval

	mu    sync.Mutex
	cause error // the first failure
}

// RestoreMember is one workload's part in the restore of a set. A nil RestoreMember is restored alone, and never waits.
type RestoreMember struct {
	// BeforePrepare is called in the member's turn, before its address is attached. BeforeRun is called in its turn once
	// it is rebuilt. Both may be nil.
	BeforePrepare, BeforeRun func() error
	// Sees maps paths of the host to the copies that a drill has made of all members' volumes there.
	Sees map[string]string

	name    string
	group   *restoreGroup
	at      *Member
	failed  bool
	idle    func()   // counts the member out of group.busy, once
	awaited []string // its directories whose files another member brings
	inUse   []string // see InUse
}

type key struct{}

// RestoreMemberOf returns the RestoreMember that RestoreTogether has put into ctx, or nil.
func RestoreMemberOf(ctx context.Context) *RestoreMember {
	m, _ := ctx.Value(key{}).(*RestoreMember)
	return m
}

// RestoreTogether calls restore for all members at once, and returns the failure that came first.
func RestoreTogether(ctx context.Context, names []string, restore func(ctx context.Context, i int) error) error {
	var ids []migration.ID
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return errs.New(errs.Invalid, "service %s is named twice", name)
		}
		ids = append(ids, migration.ID(name))
	}
	g := &restoreGroup{names: names}
	sets := &Sets{}
	members := make([]*RestoreMember, len(names))
	for i, name := range names {
		members[i] = &RestoreMember{name: name, group: g, at: sets.Join(ids[i], slices.Delete(slices.Clone(ids), i, i+1)), idle: sync.OnceFunc(g.busy.Done)}
		g.busy.Add(1)
	}
	var work sync.WaitGroup
	for i, m := range members {
		work.Go(func() {
			defer m.idle()
			m.End(restore(context.WithValue(ctx, key{}, m), i))
		})
	}
	work.Wait()
	return g.cause
}

// End reports the result of the member's restore. After an error nobody waits for it. End may be repeated.
func (m *RestoreMember) End(err error) {
	switch {
	case m == nil:
	case err == nil:
		m.at.Reach(supplied)
	default:
		m.group.mu.Lock()
		defer m.group.mu.Unlock()
		m.failed = true
		if m.group.cause == nil {
			m.group.cause = m.named(err)
		}
		m.at.Leave()
	}
}

// named returns the member's error as that of the set.
func (m *RestoreMember) named(err error) error {
	err = errs.Wrap(err, "member %s", m.name)
	if why := errs.About(err, errs.Unrestorable); why != "" {
		return errs.New(errs.KindOf(err), "%w", err).WithCause(errs.Unrestorable, m.name+": "+why).WithNext("%s", errs.NextOf(err))
	}
	return err
}

// Outcome returns the error of the member that has ended first with one. own is the caller's, which it has passed to End.
func (m *RestoreMember) Outcome(own error) error {
	if m == nil {
		return own
	}
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	return m.group.cause
}

// AwaitRemoval reports that a drill's copy is gone, and waits until those of all members are, whether or not one has failed.
func (m *RestoreMember) AwaitRemoval() {
	if m != nil {
		m.at.Leave()
		m.idle()
		m.group.busy.Wait()
	}
}

// Names returns the names of all members.
func (m *RestoreMember) Names() []string {
	if m == nil {
		return nil
	}
	return m.group.names
}

// PoolInRestore waits until all members have reached p, and returns the values that they have brought, in one order for all.
func PoolInRestore[T any](ctx context.Context, m *RestoreMember, p Point, own T) ([]T, error) {
	if m == nil {
		return []T{own}, nil
	}
	if m.failed { // a second attempt would find the barriers open
		return nil, errs.New(errs.Failed, "its set has been given up")
	}
	all, err := Pool(ctx, m.at, p, own, func(all []T) []T { return all })
	if errors.Is(err, ErrLeft) {
		err = errs.New(errs.Failed, "%w", ErrOtherFailed)
	}
	return all, err
}

// Wait waits until all members have reached p.
func (m *RestoreMember) Wait(ctx context.Context, p Point) error {
	_, err := PoolInRestore(ctx, m, p, struct{}{})
	return err
}

// InTurn calls f while no other member is in such a call. Restores that ran at once could take each other's pids.
func (m *RestoreMember) InTurn(f func() error) error {
	if m != nil {
		m.group.turn.Lock()
		defer m.group.turn.Unlock()
	}
	return f()
}

// Prepare calls prepare once all members have their files, and returns when all have done so.
func (m *RestoreMember) Prepare(ctx context.Context, prepare func() error) error {
	if err := m.Wait(ctx, filled); err != nil {
		return err
	}
	if err := m.InTurn(func() error {
		if m != nil && m.BeforePrepare != nil {
			if err := m.BeforePrepare(); err != nil {
				return err
			}
		}
		return prepare()
	}); err != nil {
		return err
	}
	return m.Wait(ctx, prepared)
}

// Create calls create in the member's turn, and returns when all have done so. A member that joins another's network
// comes after those that do not.
func (m *RestoreMember) Create(ctx context.Context, joins bool, create func() error) error {
	for _, p := range []Point{created, joined} {
		if joins == (p == joined) {
			if err := m.InTurn(create); err != nil {
				return err
			}
		}
		if err := m.Wait(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// MayRun returns nil once the member may run. One that uses another's files goes last, because a restore that fails or is
// interrupted takes its files back.
func (m *RestoreMember) MayRun(ctx context.Context) error {
	if m == nil {
		return nil
	}
	if m.BeforeRun != nil {
		if err := m.InTurn(m.BeforeRun); err != nil {
			return err
		}
	}
	if err := m.Wait(ctx, rebuilt); err != nil || len(m.awaited) == 0 {
		return err
	}
	return m.Wait(ctx, supplied)
}
