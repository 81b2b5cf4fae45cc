package node

import (
	"sync"
	"time"
)

// Claims is a set of names, of workloads or migrations, that this leader is working on. The zero value is empty.
type Claims struct {
	mu sync.Mutex
	of map[string]bool

	background sync.Map // by name, a channel that is closed when the work of Go has ended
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
		done := make(chan struct{})
		c.background.Store(name, done)
		go func() {
			defer close(done)
			defer release()
			defer c.background.Delete(name)
			f()
		}()
	}
}

// AwaitBackground waits until no work of Go has the name, or limit has elapsed.
func (c *Claims) AwaitBackground(name string, limit time.Duration) {
	value, _ := c.background.Load(name)
	if done, is := value.(chan struct{}); is {
		select {
		case <-done:
		case <-time.After(limit):
		}
	}
}
