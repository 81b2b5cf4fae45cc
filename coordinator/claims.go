package coordinator

import "sync"

// claims is a set of names, of workloads or migrations, that this leader is working on. The zero value is empty.
type claims struct {
	mu sync.Mutex
	of map[string]bool
}

// take claims a name until release is called. free is false if the name is already claimed.
func (c *claims) take(name string) (release func(), free bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of[name] {
		return nil, false
	}
	if c.of == nil {
		c.of = map[string]bool{}
	}
	c.of[name] = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.of, name)
	}, true
}

// taken says whether somebody has claimed a name.
func (c *claims) taken(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of[name]
}
