package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
	"drover/worker/host"
	"drover/worker/records"
	"drover/worker/resources"
)

// Controller looks after a host's local files. It takes no workload's lock. A drill has none.
type Controller struct {
	host      string // its name
	here      *resources.Host
	root      string // prefix of the host's paths; "" except in tests
	inventory *inventory.Inventory
	// unmanaged lists the services of this host that are no workloads.
	unmanaged func(context.Context) ([]workerapi.Service, error)

	// servicesLast is how long a target goes by a list of those. Each member of a set asks several times.
	servicesLast time.Duration

	uses      uses
	undecided atomic.Pointer[[]string]

	installing sync.Mutex // guards the journal; it is taken before mu

	mu       sync.Mutex
	state    state
	saved    []byte
	arriving map[string]*Arrival
	services knownServices
}

// state is what a host stores about its local files.
type state struct {
	// Origin is the host from which all its workloads so far have come, ownOrigin if there is no such one, or "" if it has
	// had none.
	Origin    string                   `json:"origin,omitempty"`
	Decisions workerapi.LocalDecisions `json:"decisions,omitzero"`
	Claims    map[string]*claims       `json:"claims,omitempty"` // by workload
	// History has what is known of each item that has come or gone with a workload.
	History map[inventory.Path]history `json:"history,omitempty"`
	// Since has, by host, when files of a workload first came from there.
	Since    map[string]time.Time `json:"since,omitempty"`
	Arrivals map[string]*pending  `json:"arrivals,omitempty"` // by workload
}

// ownOrigin is no host's name.
const ownOrigin = "/"

// history is the past of an item on this host.
type history struct {
	// Sums are those of the versions that have come or gone, and that those came from, the latest first.
	Sums []string `json:"sums"`
	// Merged is its sum when the latest had been merged with what this host had, if that differs.
	Merged string    `json:"merged,omitempty"`
	Time   time.Time `json:"time"`
	Stamp  stamp     `json:"stamp,omitzero"`
}

const (
	maxSums      = 8
	historyLasts = 365 * 24 * time.Hour
)

// withSums returns the history with more recent sums before its own.
func (h history) withSums(recent ...string) history {
	var all []string
	for _, sum := range slices.Concat(recent, h.Sums) {
		if sum != "" && len(all) < maxSums && !slices.Contains(all, sum) {
			all = append(all, sum)
		}
	}
	if !slices.Equal(all, h.Sums) {
		h = history{Sums: all, Stamp: h.Stamp, Time: time.Now().UTC().Truncate(time.Second)}
	}
	return h
}

// New returns the Controller of a host.
func New(host string, here *resources.Host, unmanaged func(context.Context) ([]workerapi.Service, error)) *Controller {
	return &Controller{host: host, here: here, unmanaged: unmanaged, servicesLast: 3 * time.Second, arriving: map[string]*Arrival{}}
}

// Load reads the stored state. It is called before any other method. Nothing is listed or watched until somebody needs that.
func (c *Controller) Load() error {
	if c == nil {
		return nil
	}
	text, err := os.ReadFile(c.stateFile())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = nil
		if homes, _ := os.ReadDir(c.here.Store.Home("")); len(homes) > 0 { // an earlier release has had workloads here
			c.state.Origin = ownOrigin
		}
	case err == nil:
		c.saved, err = text, json.Unmarshal(text, &c.state)
	}
	if err != nil {
		return errs.New(errs.Failed, "read %s: %w", c.stateFile(), err).WithNext("move the file away; the next move may then ask for more decisions")
	}
	c.state.Claims = orEmpty(c.state.Claims)
	c.state.History = orEmpty(c.state.History)
	c.state.Since = orEmpty(c.state.Since)
	c.state.Arrivals = orEmpty(c.state.Arrivals)
	c.inventory = inventory.Open(inventory.Config{Root: c.root, Hidden: c.here.Hidden, OnUse: c.uses.note, Log: c.here.Log})
	return nil
}

func orEmpty[K comparable, V any](m map[K]V) map[K]V {
	if m == nil {
		return map[K]V{}
	}
	return m
}

func (c *Controller) dir() string       { return filepath.Join(c.here.Store.Dir(), "local") }
func (c *Controller) stateFile() string { return filepath.Join(c.dir(), "state.json") }

// saveLocked writes the state if it has changed.
func (c *Controller) saveLocked() error {
	text, err := json.Marshal(c.state)
	if err != nil || bytes.Equal(text, c.saved) || c.saved == nil && string(text) == "{}" {
		return err
	}
	if err := cmp.Or(os.MkdirAll(c.dir(), 0o700), durable.Replace(c.stateFile(), text)); err != nil {
		return errs.WrapAs(errs.Failed, err, "save what is known of this host's files")
	}
	c.saved = text
	return nil
}

// applies reports whether local files go with a workload.
func applies(s workload.Spec) bool { return s.FindVolumes && !s.Traits().Transient }

// A look at all files is followed by a rest of restShare times as long, and at least leastRest.
const (
	leastRest = 5 * time.Second
	restShare = 200
)

// Run watches the host's files while it has a workload that takes them along. It returns when ctx ends.
func (c *Controller) Run(ctx context.Context) {
	var events sync.WaitGroup
	events.Go(func() { c.inventory.Run(ctx) })
	defer c.inventory.Close()
	defer events.Wait()
	for next, isFirst := time.Now(), true; wait.Sleep(ctx, time.Second); {
		if time.Now().Before(next) || !slices.ContainsFunc(c.here.Store.All(), func(r records.Record) bool { return r.Listed() && applies(r.Spec) }) {
			continue
		}
		began := time.Now()
		if err := c.look(ctx); err != nil && ctx.Err() == nil {
			c.here.Log.Warn("cannot list this host's files", "error", err)
		}
		next = time.Now().Add(leastRest)
		if !isFirst {
			next = time.Now().Add(max(leastRest, min(restShare*time.Since(began), 10*time.Minute)))
		}
		isFirst = false
	}
}

// look brings the inventory up to date, so that all directories report again, and finds the items that need a decision.
func (c *Controller) look(ctx context.Context) error {
	s, err := c.sorterFor(ctx, subject{})
	if err != nil {
		return err
	}
	if err := c.inventory.Refresh(ctx, s.except); err != nil {
		return err
	}
	var undecided []string
	for _, o := range s.offers(0) {
		if o.IsUndecided {
			undecided = append(undecided, string(o.Path))
		}
	}
	c.undecided.Store(&undecided)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.saveLocked()
}

// Watch makes sure that what a workload does from now on is seen. On a large host it returns before that, when ctx ends.
func (c *Controller) Watch(ctx context.Context, s workload.Spec) {
	if c != nil && applies(s) {
		_ = c.look(ctx) // Run goes on with it, and logs an error
		c.inventory.Listen()
	}
}

// Check concludes the arrivals whose outcome is known. It is a check of host.DriftBoard.
func (c *Controller) Check(ctx context.Context) []reason.Reason {
	if err := c.Conclude(ctx); err != nil {
		return []reason.Reason{host.Unrepaired("the files that a move has brought", err)}
	}
	return nil
}

// Undecided returns the first few items that are too large to come along unasked, as of the last look.
func (c *Controller) Undecided() []string {
	const most = 10
	all := c.undecided.Load()
	if all == nil {
		return nil
	}
	return (*all)[:min(len(*all), most)]
}

// HasHadOthers reports whether this host has ever had a workload that has not come from the host from.
func (c *Controller) HasHadOthers(from string) bool {
	all := c.here.Store.All()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updateClaimsLocked(all)
	return c.state.Origin != "" && c.state.Origin != from
}

// Decide replaces the operator's decisions.
func (c *Controller) Decide(ctx context.Context, d workerapi.LocalDecisions) error {
	c.mu.Lock()
	was := c.state.Decisions
	c.state.Decisions = d
	err := c.saveLocked()
	if err != nil {
		c.state.Decisions = was
	}
	c.mu.Unlock()
	if err == nil && len(c.Undecided()) > 0 {
		_ = c.look(ctx) // the next look reports an error
	}
	return err
}

// Decisions returns the operator's decisions.
func (c *Controller) Decisions() workerapi.LocalDecisions {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Decisions
}
