package meeting

import (
	"context"
	"sync"
)

// pool holds what the members have brought to one stop, and what was made of it.
type pool struct {
	brought []any // guarded by Rooms.mu until all have come
	once    sync.Once
	result  any
}

// Bring comes to p with a value for Pool, and does not wait for the others.
func (m *Member) Bring(p Point, value any) {
	if m != nil {
		m.bring(p, value)
		_, _ = m.arrive(p) // those that wait learn how the meeting ends
	}
}

func (m *Member) bring(p Point, value any) *pool {
	m.rooms.mu.Lock()
	defer m.rooms.mu.Unlock()
	at := stop{m.attempt, p}
	if m.room.pools[at] == nil {
		m.room.pools[at] = &pool{}
	}
	m.room.pools[at].brought = append(m.room.pools[at].brought, value)
	return m.room.pools[at]
}

// Pool is Meet for members that each bring a value. One of them calls f with all values, and all get its result.
func Pool[In, Out any](ctx context.Context, m *Member, p Point, value In, f func([]In) Out) (result Out, err error) {
	if m == nil {
		return f([]In{value}), nil
	}
	shared := m.bring(p, value)
	if err := m.Meet(ctx, p); err != nil {
		return result, err
	}
	shared.once.Do(func() {
		all := make([]In, len(shared.brought))
		for i, one := range shared.brought {
			all[i] = one.(In)
		}
		shared.result = f(all)
	})
	return shared.result.(Out), nil
}
