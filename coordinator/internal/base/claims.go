package base

import "sync"

// Claims is a set of names, of workloads or migrations, that this leader is working on. The zero value is empty.
type Claims struct {
	mu sync.Mutex
	of map[string]bool
}

// Take claims a name until release is called. free is false if the name is already claimed.
func (c *Claims) Take(name string) (release func(), free bool) {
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

// Taken says whether somebody has claimed a name.
func (c *Claims) Taken(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of[name]
}

// Go runs f in the background under a claim of the name, unless the name is claimed already.
func (c *Claims) Go(name string, f func()) {
	if release, free := c.Take(name); free {
		go func() {
			defer release()
			f()
		}()
	}
}
