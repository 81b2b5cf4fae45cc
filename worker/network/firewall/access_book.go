package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

// Book has the closures of a host's workloads. It is safe for concurrent use, and takes no workload's lock. A nil Book, which a
// drill has, does nothing.
type Book struct {
	here *resources.Host
	host string

	mu       sync.Mutex
	all      map[string]*entry
	guard    Guard
	enforced []byte // the closures that guard and the next boot have, as JSON

	shown sync.Map // for each workload with closures, what Closed returns
}

// entry is what a host stores of one workload.
type entry struct {
	Closures []Closure `json:"closures,omitempty"`
	// Former says who could reach the workload on its former host. It is dropped once the workload runs here, and they all can.
	Former *Access `json:"former,omitempty"`

	saved      []byte
	comparedAt time.Time
	problems   []reason.Reason // that Former has shown
}

// compareEvery is how often a host looks whether its firewall has been opened for a workload that has arrived.
const compareEvery = 3 * time.Second

// NewBook returns the Book of the host with that name.
func NewBook(here *resources.Host, host string) *Book {
	return &Book{here: here, host: host, all: map[string]*entry{}}
}

func (b *Book) fileOf(name string) string {
	return filepath.Join(b.here.Store.Home(name), "access.json")
}

// Load reads the stored closures, and enforces them. It is called before any other method, and before a workload is started.
func (b *Book) Load() error {
	if b == nil {
		return nil
	}
	for _, r := range b.here.Store.All() {
		text, err := os.ReadFile(b.fileOf(r.Spec.Name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		e := &entry{saved: text}
		if err == nil {
			err = json.Unmarshal(text, e)
		}
		if err != nil {
			return errs.New(errs.Failed, "read %s: %w", b.fileOf(r.Spec.Name), err).
				WithNext("close the ports of service %s in this host's firewall, and move the file away", r.Spec.Name)
		}
		b.all[r.Spec.Name] = e
	}
	b.Update()
	return nil
}

// Close leaves the closures in force, for the next worker to take over.
func (b *Book) Close() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.guard.Close()
}

func (b *Book) read() (*Host, error) {
	if b.here.Router == nil {
		return Read(nil)
	}
	return Read(b.here.Router.Known().Networks)
}

// Arrive closes a workload's ports to the clients that its former host has kept out. described is what Inspect or a Saver has found
// there, and coming are the addresses of its set. Its record is stored, and its tree gets no packet yet.
func (b *Book) Arrive(ctx context.Context, spec workload.Spec, described []byte, coming []string) error {
	if b == nil || len(described) == 0 {
		return nil
	}
	former, err := parseAccess(described)
	if err != nil {
		return err
	}
	h, err := b.read()
	if err != nil {
		return err
	}
	e := &entry{Former: &former}
	e.close(spec, h.Compare(ctx, former, parseAddresses(coming)))
	if len(e.Closures) == 0 && !h.HasRules() && !former.HasRules {
		e.Former = nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if before := b.all[spec.Name]; before != nil {
		e.saved = before.saved
	}
	b.all[spec.Name] = e
	return b.updateLocked()
}

func parseAddresses(texts []string) (all []netip.Addr) {
	for _, text := range texts {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	return all
}

// close adds the closures that some differences need.
func (e *entry) close(spec workload.Spec, all []Difference) {
	for _, d := range all {
		c, isNeeded := d.Closure(*e.Former, slices.Contains(spec.Accepted, mayDiffer(d.Of())))
		if isNeeded && !slices.ContainsFunc(e.Closures, func(has Closure) bool { return has.Is(c.Door) }) {
			e.Closures = append(e.Closures, c)
		}
	}
}

// lift drops the closures of the ports that an operator has left to a host's own firewall.
func (e *entry) lift(spec workload.Spec, host string) {
	e.Closures = slices.DeleteFunc(e.Closures, func(c Closure) bool { return slices.Contains(spec.Accepted, hostDecides(host, c.Of())) })
}

// Update does at once what Check does within a second. Check reports a failure.
func (b *Book) Update() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	_ = b.updateLocked()
}

// Check puts back the closures that another program has removed, drops those that are over, and returns the problems.
func (b *Book) Check(ctx context.Context) (problems []reason.Reason) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var err error
	for _, name := range slices.Sorted(maps.Keys(b.all)) {
		err = errors.Join(err, b.compareAgainLocked(ctx, b.here.Store.Get(name), b.all[name]))
		problems = append(problems, b.all[name].problems...)
	}
	if len(b.all) > 0 && !b.guard.IsIntact() {
		b.here.Log.Warn("the rules that keep a former host's ports closed were removed, and are repaired")
		b.enforced = nil
	}
	if err = errors.Join(err, b.updateLocked()); err != nil {
		problems = append(problems, host.Unrepaired("the rules that services have brought along", err))
	}
	return problems
}

// Faults returns at once what Check would report of a workload that has just arrived.
func (b *Book) Faults(ctx context.Context, name string) ([]reason.Reason, error) {
	if b == nil {
		return nil, nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	e := b.all[name]
	if e == nil {
		return nil, nil
	}
	e.comparedAt = time.Time{}
	err := b.compareAgainLocked(ctx, b.here.Store.Get(name), e)
	return e.problems, err
}

// compareAgainLocked compares the firewalls once more when a workload has arrived. This host's may have changed during a move, and
// nothing refuses a recovery.
func (b *Book) compareAgainLocked(ctx context.Context, r records.Record, e *entry) error {
	if e.Former == nil || r.State != workload.Running {
		e.problems = nil
		return nil
	}
	if time.Since(e.comparedAt) < compareEvery {
		return nil
	}
	h, err := b.read()
	if err != nil {
		return err
	}
	differences := h.Compare(ctx, *e.Former, nil)
	e.close(r.Spec, differences)
	e.problems, e.comparedAt = problemsOf(r.Spec, b.host, differences), time.Now()
	if len(e.problems) == 0 {
		e.Former = nil
	}
	return nil
}

// updateLocked drops the closures of workloads that have left and those that an operator has lifted. It stores and enforces the
// others.
func (b *Book) updateLocked() (err error) {
	wanted := Closures{}
	for name, e := range b.all {
		r := b.here.Store.Get(name)
		if r.State == records.Gone {
			*e = entry{saved: e.saved}
		}
		e.lift(r.Spec, b.host)
		if len(e.Closures) > 0 {
			wanted[name] = e.Closures
			b.shown.Store(name, describe(e.Closures))
		} else {
			b.shown.Delete(name)
		}
		err = errors.Join(err, b.saveLocked(name, e))
	}
	text, failed := json.Marshal(wanted)
	if failed != nil || slices.Equal(text, b.enforced) {
		return errors.Join(err, failed)
	}
	if failed = errors.Join(b.guard.Set(wanted), keepForBoot(wanted)); failed == nil {
		b.enforced = text
	}
	return errors.Join(err, failed)
}

// saveLocked writes an entry if it has changed. An empty one is removed.
func (b *Book) saveLocked(name string, e *entry) error {
	var text []byte
	var err error
	if len(e.Closures) > 0 || e.Former != nil {
		text, err = json.Marshal(e)
	}
	switch {
	case err != nil || slices.Equal(text, e.saved):
	case text == nil:
		err = errs.Except(os.Remove(b.fileOf(name)), fs.ErrNotExist)
	default:
		err = durable.Replace(b.fileOf(name), text)
	}
	if err != nil {
		return errs.WrapAs(errs.Failed, err, "save who may reach service %s", name)
	}
	if e.saved = text; text == nil {
		delete(b.all, name)
	}
	return nil
}

func (b *Book) closuresOf(name string) []Closure {
	b.mu.Lock()
	defer b.mu.Unlock()
	if e := b.all[name]; e != nil {
		return slices.Clone(e.Closures)
	}
	return nil
}

// Closed says, for each port of a workload that drover keeps closed here, to whom. It does not wait.
func (b *Book) Closed(name string) []workload.ClosedPort {
	if b == nil {
		return nil
	}
	value, _ := b.shown.Load(name)
	ports, _ := value.([]workload.ClosedPort)
	return ports
}
