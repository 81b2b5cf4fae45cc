package barrier

import (
	"context"
	"sync"
)

// pool holds what the members have contributed to one stop, and the result computed from it.
type pool struct {
	contributed []any // guarded by Sets.mu until all have come
	once        sync.Once
	result      any
}

// Contribute arrives at p with a value for Pool, and does not wait for the others.
func (m *Member) Contribute(p Point, value any) {
	if m != nil {
		m.contribute(p, value)
		_, _ = m.arrive(p) // only members that wait need the outcome
	}
}

func (m *Member) contribute(p Point, value any) *pool {
	m.sets.mu.Lock()
	defer m.sets.mu.Unlock()
	at := stop{m.attempt, p}
	if m.group.pools[at] == nil {
		m.group.pools[at] = &pool{}
	}
	m.group.pools[at].contributed = append(m.group.pools[at].contributed, value)
	return m.group.pools[at]
}

// Pool is Wait for members that each contribute a value. One of them calls f with all values, and all get its result.
func Pool[In, Out any](ctx context.Context, m *Member, p Point, value In, f func([]In) Out) (result Out, err error) {
	if m == nil {
		return f([]In{value}), nil
	}
	shared := m.contribute(p, value)
	if err := m.Wait(ctx, p); err != nil {
		return result, err
	}
	shared.once.Do(func() {
		all := make([]In, len(shared.contributed))
		for i, one := range shared.contributed {
			all[i] = one.(In)
		}
		shared.result = f(all)
	})
	return shared.result.(Out), nil
}
