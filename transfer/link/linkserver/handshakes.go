package linkserver

import (
	"container/list"
	"net"
	"sync"
)

// handshakes limits the number of unauthenticated connections. A new connection is always accepted, and at the limit
// the oldest is closed. Authentication takes milliseconds, so the oldest is idle, slow or not a member. One address may
// use a quarter of the limit, so that it cannot displace the others.
type handshakes struct {
	mu    sync.Mutex
	limit int
	all   *list.List // of *waiting, the oldest first
	from  map[string]*list.List
}

// waiting is an unauthenticated connection.
type waiting struct {
	host      string
	hangUp    func()
	all, from *list.Element
}

func newHandshakes(limit int) *handshakes {
	return &handshakes{limit: limit, all: list.New(), from: map[string]*list.List{}}
}

// enter registers a connection. crowded reports that another was closed to make room. leave unregisters the connection
// and is idempotent.
func (d *handshakes) enter(remote net.Addr, hangUp func()) (leave func(), crowded bool) {
	host, _, err := net.SplitHostPort(remote.String())
	if err != nil {
		host = remote.String()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	same := d.from[host]
	switch {
	case same != nil && same.Len() >= max(1, d.limit/4):
		d.evictLocked(same.Front())
		crowded = true
	case d.all.Len() >= d.limit:
		d.evictLocked(d.all.Front())
		crowded = true
	}
	if same = d.from[host]; same == nil {
		same = list.New()
		d.from[host] = same
	}
	w := &waiting{host: host, hangUp: hangUp}
	w.all, w.from = d.all.PushBack(w), same.PushBack(w)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.remove(w)
	}, crowded
}

// evictLocked closes a waiting connection.
func (d *handshakes) evictLocked(e *list.Element) {
	w := e.Value.(*waiting)
	d.remove(w)
	w.hangUp()
}

func (d *handshakes) remove(w *waiting) {
	if w.all == nil {
		return
	}
	d.all.Remove(w.all)
	same := d.from[w.host]
	same.Remove(w.from)
	if same.Len() == 0 {
		delete(d.from, w.host)
	}
	w.all, w.from = nil, nil
}
