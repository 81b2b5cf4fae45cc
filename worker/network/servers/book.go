package servers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

const (
	// askAgainAfter is how long a server counts as the one at its place.
	askAgainAfter = time.Minute
	// reportedFor is how long a refused connection is a problem.
	reportedFor = 10 * time.Minute
	// maxServers bounds the list of one workload. Its oldest entries go first.
	maxServers = 256
)

// Book has the servers of a host's workloads. It is safe for concurrent use, and takes no workload's lock. A nil Book
// records nothing.
type Book struct {
	here *resources.Host
	host string

	mu        sync.Mutex
	clients   map[string]*client
	watch     *connectWatch // nil while the host has no workloads
	isRemoved bool          // no earlier worker's programs are attached
	failure   error         // of the last attempt to make watch
	retryAt   time.Time
	listeners listeners
	// handedBack are the workloads whose release or removal is under way.
	handedBack []string
	askedAt    map[connectAttempt]time.Time
	refusedAt  map[connectAttempt]time.Time
}

// client is what a host stores of one workload.
type client struct {
	Servers []workerapi.LocalServer `json:"servers,omitempty"`
	// Cgroup is its last one, below the mount point. The record of an ended unit has none.
	Cgroup string `json:"cgroup,omitempty"`

	arrivesWith []string // the other members of its set
	saved       []byte
}

// New returns the Book of the host with that name.
func New(here *resources.Host, host string) *Book {
	return &Book{
		here: here, host: host, clients: map[string]*client{},
		askedAt: map[connectAttempt]time.Time{}, refusedAt: map[connectAttempt]time.Time{},
	}
}

func (b *Book) fileOf(name string) string {
	return filepath.Join(b.here.Store.Home(name), "servers.json")
}

// clientLocked returns a workload's entry, which it reads from its file the first time.
func (b *Book) clientLocked(name string) *client {
	if c := b.clients[name]; c != nil {
		return c
	}
	c := &client{}
	text, err := os.ReadFile(b.fileOf(name))
	if err == nil {
		c.saved = text
		err = json.Unmarshal(text, c)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.here.Log.Error("the list of a service's local servers is lost", "workload", name, "error", err)
	}
	b.clients[name] = c
	return c
}

// saveLocked writes the lists that have changed. An empty one has no file.
func (b *Book) saveLocked() (all error) {
	for name, c := range b.clients {
		var text []byte
		var err error
		if len(c.Servers) > 0 {
			text, err = json.Marshal(c)
		}
		switch {
		case err != nil || slices.Equal(text, c.saved):
		case text == nil:
			err = errs.Except(os.Remove(b.fileOf(name)), fs.ErrNotExist)
		default:
			err = durable.Replace(b.fileOf(name), text)
		}
		if err == nil {
			c.saved = text
		}
		all = errors.Join(all, errs.Wrap(err, "save the local servers of service %s", name))
	}
	return all
}

// put replaces the entry for a server's place.
func (c *client) put(s workerapi.LocalServer) {
	if i := slices.IndexFunc(c.Servers, func(known workerapi.LocalServer) bool { return known.At == s.At }); i >= 0 {
		c.Servers[i] = s
		return
	}
	c.Servers = append(c.Servers, s)
	c.Servers = c.Servers[max(0, len(c.Servers)-maxServers):]
}

// Check records the connections since its last call, brings the refusals up to date, and returns the problems.
func (b *Book) Check(context.Context) (problems []reason.Reason) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.updateLocked(); err != nil {
		problems = append(problems, host.Unrepaired("the watch of local connections", err))
	}
	all := b.here.Store.All()
	for _, r := range all {
		for _, s := range b.barredLocked(r, all) {
			if time.Since(b.refusedAt[connectAttempt{Client: r.Spec.Name, At: s.At}]) < reportedFor {
				problems = append(problems, problemOf(r.Spec, s, b.watch == nil || b.watch.BarsUnix))
			}
		}
	}
	return problems
}

// Update does at once what Check does within a second. Check reports a failure.
func (b *Book) Update() { b.change(func() {}) }

// change calls f under the lock, and then updates.
func (b *Book) change(f func()) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	_ = b.updateLocked() // Check reports that
}

func (b *Book) updateLocked() error {
	all := b.here.Store.All()
	rules := connectRules{Clients: map[string]string{}}
	var partedUnits []string
	for _, r := range all {
		c := b.clientLocked(r.Spec.Name)
		if r.State == records.Gone || r.Spec.Traits().Transient {
			*c = client{saved: c.saved}
			continue
		}
		c.Cgroup = cmp.Or(strings.TrimPrefix(r.Place.Cgroup, b.here.Mount), c.Cgroup)
		if !isArriving(r) {
			c.arrivesWith = nil
		}
		for _, cgroup := range cgroupsOf(r, c.Cgroup) {
			if rules.Clients[cgroup] == "" || isHere(r) {
				rules.Clients[cgroup] = r.Spec.Name
			}
		}
		for _, s := range b.barredLocked(r, all) {
			rules.Barred = append(rules.Barred, connectAttempt{Client: r.Spec.Name, At: s.At})
			if unit := r.Service.UnitName(); unit != "" && isHere(r) {
				partedUnits = append(partedUnits, unit)
			}
		}
	}
	err := errors.Join(b.setLocked(rules), supervisor.StartAfterWorker(partedUnits))
	if b.watch != nil {
		b.recordLocked(b.watch.Take(), all)
	}
	return errors.Join(err, b.saveLocked())
}

func (b *Book) barredLocked(r records.Record, all []records.Record) []workerapi.LocalServer {
	c := b.clientLocked(r.Spec.Name)
	return barred(r, c.Servers, slices.Concat(c.arrivesWith, b.handedBack), all, b.host)
}

// setLocked gives the kernel the rules. A host without workloads has no programs.
func (b *Book) setLocked(rules connectRules) error {
	switch {
	case len(rules.Clients) == 0 && b.isRemoved:
		return nil
	case len(rules.Clients) == 0:
		b.closeLocked()
		err := removeConnectWatch(b.here.Mount, b.here.RunDir)
		b.isRemoved = err == nil
		return err
	case b.watch != nil:
		return b.watch.Set(rules)
	case time.Now().After(b.retryAt):
		b.isRemoved = false
		if b.watch, b.failure = openConnectWatch(b.here.Mount, b.here.RunDir, rules); b.failure != nil {
			b.retryAt = time.Now().Add(askAgainAfter)
		}
	}
	if b.failure != nil {
		return errs.New(errs.Failed, "%w", b.failure).WithNext("use a kernel with BTF that lets root load BPF programs; until then, label idle clients into their servers' sets")
	}
	return nil
}

// recordLocked finds out whom the clients have reached.
func (b *Book) recordLocked(seen []connectSeen, all []records.Record) {
	maps.DeleteFunc(b.askedAt, func(_ connectAttempt, at time.Time) bool { return time.Since(at) > askAgainAfter })
	maps.DeleteFunc(b.refusedAt, func(_ connectAttempt, at time.Time) bool { return time.Since(at) > reportedFor })
	search := b.listeners.search(b.here.Mount, b.host, all)
	for _, attempt := range seen {
		if attempt.Barred {
			b.refusedAt[attempt.connectAttempt] = time.Now()
		} else if b.askedAt[attempt.connectAttempt].IsZero() && b.askLocked(search, attempt.connectAttempt) {
			b.askedAt[attempt.connectAttempt] = time.Now()
		}
	}
}

// askLocked records who listens where a client has connected to, and reports whether anybody does.
func (b *Book) askLocked(search *search, attempt connectAttempt) bool {
	s, listens := search.serverAt(b.here.Store.Get(attempt.Client), attempt.At)
	if !listens {
		return false
	}
	c := b.clientLocked(attempt.Client)
	if s.Workload == attempt.Client || s.Workload+s.Program == "" {
		c.Servers = slices.DeleteFunc(c.Servers, func(known workerapi.LocalServer) bool { return known.At == s.At })
	} else {
		c.put(s)
	}
	return true
}

// Arrive gives a workload the servers that it had on its former host. Its record is stored, and its tree does not run yet.
// with are the members of its set, which may not have their records yet.
func (b *Book) Arrive(name string, servers []workerapi.LocalServer, with []string) {
	b.change(func() {
		c := b.clientLocked(name)
		c.arrivesWith = with
		for _, s := range servers {
			c.put(s)
		}
	})
}

// HandBack calls forget, which releases or removes a workload, and ends the ties to it. Its clients may then use whatever
// runs in its place. The ties to a mere copy of a workload stay.
func (b *Book) HandBack(name string, forget func() error) error {
	if b == nil || !isHere(b.here.Store.Get(name)) {
		return forget()
	}
	b.change(func() { b.handedBack = append(b.handedBack, name) })
	err := forget()
	b.change(func() {
		b.handedBack = slices.DeleteFunc(b.handedBack, func(other string) bool { return other == name })
		if b.here.Store.Get(name).Listed() {
			return
		}
		for _, c := range b.clients {
			c.Servers = slices.DeleteFunc(c.Servers, func(s workerapi.LocalServer) bool { return s.Workload == name })
		}
		clear(b.askedAt)
	})
	return err
}

// Of returns the servers of a workload, as far as they are recorded.
func (b *Book) Of(name string) []workerapi.LocalServer {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.clientLocked(name).Servers)
}

// All implements PeerMemory. It asks again about the servers that are no workloads: they may have been adopted, or
// have ended.
func (b *Book) All() map[string][]workerapi.LocalServer {
	byClient := map[string][]workerapi.LocalServer{}
	b.change(func() {
		_ = b.updateLocked() // Check reports that
		search := b.listeners.search(b.here.Mount, b.host, b.here.Store.All())
		for name, c := range b.clients {
			for _, s := range slices.Clone(c.Servers) {
				if s.Host == b.host && b.here.Store.Get(name).Alive() && !b.askLocked(search, connectAttempt{Client: name, At: s.At}) {
					c.Servers = slices.DeleteFunc(c.Servers, func(known workerapi.LocalServer) bool { return known == s })
					clear(b.askedAt)
				}
			}
			accepted := b.here.Store.Get(name).Spec.Accepted
			byClient[name] = slices.DeleteFunc(slices.Clone(c.Servers), func(s workerapi.LocalServer) bool {
				return s.Workload != "" && slices.Contains(accepted, s.Decision())
			})
		}
	})
	return byClient
}

// Note implements PeerMemory.
func (b *Book) Note(name string, found []workerapi.LocalServer) {
	b.change(func() {
		c, all := b.clientLocked(name), b.here.Store.All()
		c.Servers = slices.DeleteFunc(c.Servers, func(s workerapi.LocalServer) bool { return s.Named && isPresent(s, all, b.host) })
		for _, s := range found {
			isKnown := slices.ContainsFunc(c.Servers, func(known workerapi.LocalServer) bool { return known.At == s.At })
			if b.here.Store.Get(s.Workload).Listed() && (!s.Named || !isKnown) {
				c.put(s)
			}
		}
	})
}

// Close leaves the refusals in force, for the next worker to take over.
func (b *Book) Close() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeLocked()
}

func (b *Book) closeLocked() {
	if b.watch != nil {
		b.watch.Close()
	}
	b.watch = nil
}
