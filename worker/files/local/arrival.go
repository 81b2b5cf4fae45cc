package local

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// Arrival merges the local files of one workload into this host's.
type Arrival struct {
	c      *Controller
	name   string
	target *target
	merge  Merge

	parts map[inventory.Path]installPart
	paths inventory.Paths // of parts
	// fresh are the parts that have not been compared as a whole yet, and touched the paths that the last pass has changed.
	fresh   []inventory.Path
	touched []string
	// sums has the history that each part has once it stays. One that is not merged whole has none.
	sums map[inventory.Path][]string
	kept []string
	// partial are the parts in which the host has kept files of its own.
	partial inventory.Paths
	// began is the time of the offers. since is that from which on the host may have worked with files of their host.
	began, since time.Time
	// adjustments are those that have not been made yet.
	adjustments []inventory.Adjustment
}

func (c *Controller) copyOf(name string) string { return filepath.Join(c.dir(), "copies", name) }

func (c *Controller) newArrival(t *target, o Outline) *Arrival {
	return &Arrival{
		began: time.Now(), since: t.since, c: c, name: t.spec.Name, target: t, adjustments: t.wanted(o), parts: map[inventory.Path]installPart{}, sums: map[inventory.Path][]string{},
		merge: Merge{
			Copy: c.copyOf(t.spec.Name), Root: c.root, Packages: c.inventory.Packages(), Owners: ownersFor(o.Names, readNames(c.root)),
			Untouchable: t.untouchable, IsMountPoint: c.here.IsMountPoint, IsReplacement: t.isReplacement,
		},
	}
}

// accept notes a verdict about an offer.
func (a *Arrival) accept(o Offer, v verdict) {
	if v.outcome == take || v.outcome == equal {
		a.noteSum(o)
	}
	if v.outcome != take {
		return
	}
	since := a.began
	if v.mode != exact && !o.IsTaken && !a.since.IsZero() && a.since.Before(since) {
		since = a.since
	}
	a.parts[o.Path] = installPart{
		Path: string(o.Path), Mode: v.mode, IsKnown: v.isKnown, IsTaken: o.IsTaken, EditsSince: since, Patches: o.Patches,
		Except: inventory.PathsOf(o.Except...), Shipped: inventory.PathsOf(o.Shipped...), Removed: inventory.PathsOf(o.Removed...),
	}
	a.paths.Add(string(o.Path))
	a.fresh = append(a.fresh, o.Path)
}

// noteSum adds an offer's version to the history that its item will have.
func (a *Arrival) noteSum(o Offer) {
	if o.Sum != "" && !a.partial.Has(string(o.Path)) {
		a.sums[o.Path] = slices.Concat([]string{o.Sum}, o.Earlier, a.sums[o.Path][:min(len(a.sums[o.Path]), 1)])
	}
}

// begin records that a workload's files arrive, and makes the empty directory for their copy.
func (a *Arrival) begin(r records.Record, o Outline) error {
	c := a.c
	if err := cmp.Or(volumes.RemoveAll(a.merge.Copy), os.MkdirAll(a.merge.Copy, 0o700)); err != nil {
		return err
	}
	o.Claims.From, o.Claims.Left, o.Claims.Volumes = o.Host, time.Time{}, nil
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arriving[a.name] = a
	if _, has := c.state.Since[o.Host]; !has && a.name != aheadName {
		c.state.Since[o.Host] = time.Now().UTC()
	}
	c.state.Arrivals[a.name] = &pending{Migration: r.Migration, Epoch: r.Epoch, Claims: o.Claims, isRestoring: r.Migration == ""}
	return c.saveLocked()
}

// Receive answers Controller.Offer for the workload of an inventory, for which a migration has a reservation here. It
// returns no arrival if the answer is a refusal.
func (c *Controller) Receive(ctx context.Context, id migration.ID, inv workerapi.Inventory, conn io.ReadWriter) (*Arrival, error) {
	text, err := bufio.NewReader(io.LimitReader(conn, maxOutline)).ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	reply, err := c.receive(ctx, id, inv, text)
	if err != nil {
		return nil, json.NewEncoder(conn).Encode(answer{Error: err.Error(), Next: errs.NextOf(err)})
	}
	return c.arrivalOf(inv.Spec.Name), json.NewEncoder(conn).Encode(reply)
}

func (c *Controller) receive(ctx context.Context, id migration.ID, inv workerapi.Inventory, text []byte) (reply answer, _ error) {
	outline, err := parseOutline(text)
	if err != nil {
		return reply, err
	}
	r := c.here.Store.Get(inv.Spec.Name)
	if r.State != records.Reserved || r.Migration != id || !applies(r.Spec) {
		return reply, errs.New(errs.Conflict, "migration %s has no place for local files of service %s here", id, inv.Spec.Name)
	}
	t, err := c.targetFor(ctx, r.Spec, outline.Host, memberNames(inv), linkPaths(inv.Links))
	if err != nil {
		return reply, err
	}
	a := c.newArrival(t, outline)
	for _, o := range outline.Offers {
		v, err := t.judge(o)
		if err != nil {
			return reply, err
		}
		a.accept(o, v)
		switch v.outcome {
		case take:
			reply.Wanted = append(reply.Wanted, o.Path)
		case equal:
			reply.Equal = append(reply.Equal, o.Path)
		}
	}
	names, err := t.missingNames(outline)
	if err != nil {
		return reply, err
	}
	chosen, err := t.missingChoices(outline)
	if err != nil {
		return reply, err
	}
	return reply, cmp.Or(a.begin(r, outline), c.addNames(names), c.choose(ctx, chosen))
}

// arrivalOf returns the arrival that this worker has begun for a workload, or nil.
func (c *Controller) arrivalOf(name string) *Arrival {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.arriving[name]
}

// Open opens the copy for a pass. about has the offers that are new in it.
func (a *Arrival) Open(ctx context.Context, about string) (mirror.Volume, error) {
	if about != "" {
		if err := a.addNews(ctx, about); err != nil {
			return mirror.Volume{}, err
		}
	}
	dir, err := os.Open(a.merge.Copy)
	return mirror.Volume{Number: files.Local, Dir: dir, Skip: files.Nothing, Touched: func(name string) { a.touched = append(a.touched, absolute(name)) }}, err
}

func (a *Arrival) addNews(ctx context.Context, text string) error {
	var news []Offer
	if err := cmp.Or(json.Unmarshal([]byte(text), &news), validate(news), a.c.inventory.Refresh(ctx, a.target.untouchable)); err != nil {
		return err
	}
	for _, o := range news {
		part, isKnown := a.parts[o.Path]
		if isKnown && o.IsUpdate {
			a.noteSum(o)
			continue
		}
		v := verdict{take, part.Mode, part.IsKnown}
		if !isKnown || !maps.Equal(part.Patches, o.Patches) { // a new patch may need a decision
			var err error
			if v, err = a.target.judge(o); err != nil {
				return err
			}
		}
		a.accept(o, v)
	}
	return nil
}

// Install merges what the last pass has brought.
func (a *Arrival) Install(ctx context.Context) error {
	a.touched = a.merge.WithOtherNames(a.touched)
	if len(a.fresh)+len(a.adjustments) == 0 && !slices.ContainsFunc(a.touched, a.paths.Covers) {
		a.touched = nil
		return nil
	}
	a.c.installing.Lock()
	defer a.c.installing.Unlock()
	plan, err := a.plan(ctx)
	if err == nil {
		err = a.c.journal().Apply(ctx, &a.merge, plan.Changes)
	}
	if err == nil {
		err = a.c.tellHost(ctx, plan.Changes)
	}
	return errs.Wrap(err, "bring the local files of service %s", a.name)
}

// plan compares the parts that are fresh, and the touched paths of the others.
func (a *Arrival) plan(ctx context.Context) (plan installPlan, _ error) {
	only := map[inventory.Path][]string{}
	for _, at := range slices.Compact(slices.Sorted(slices.Values(a.touched))) {
		if part := inventory.Path(a.paths.Covering(at)); part != "" {
			only[part] = append(only[part], at)
		}
	}
	for _, p := range a.fresh {
		only[p] = nil
	}
	a.fresh, a.touched = nil, nil
	for _, p := range slices.Sorted(maps.Keys(only)) {
		kept := len(plan.Kept)
		if err := a.merge.Plan(ctx, &plan, a.parts[p], only[p]); err != nil {
			return plan, err
		}
		if len(plan.Kept) > kept && a.parts[p].Mode == match {
			return plan, a.target.conflictAt(plan.Kept[kept], p, "")
		}
		if len(plan.Kept) > kept {
			delete(a.sums, p)
			a.partial.Add(string(p))
		}
	}
	a.merge.PlanAdjustments(&plan, a.adjustments)
	a.kept, a.adjustments = append(a.kept, plan.Kept...), nil
	return plan, nil
}

func (c *Controller) journal() installJournal {
	return installJournal{Dir: filepath.Join(c.dir(), "journal"), Root: c.root, IsMountPoint: c.here.IsMountPoint}
}

// Sync flushes the local files that have arrived to the disks.
func (c *Controller) Sync() error {
	if c == nil {
		return nil
	}
	c.installing.Lock()
	defer c.installing.Unlock()
	return c.journal().Sync()
}

// pending is an arrival whose outcome is open.
type pending struct {
	Migration migration.ID    `json:"migration,omitempty"` // "" for a restore
	Epoch     migration.Epoch `json:"epoch"`
	Confirmed bool            `json:"confirmed,omitempty"`
	Claims    claims          `json:"claims"`

	isRestoring bool
}

// outcome reports whether the record r says by now if the workload stays, and whether it does.
func (p *pending) outcome(r records.Record) (isKnown, stays bool) {
	switch {
	case p.Confirmed:
		return true, true
	case p.isRestoring, p.Migration != "" && r.Migration == p.Migration:
		return false, false
	}
	return true, r.Listed() && r.Epoch >= p.Epoch && r.Stopping != records.Relinquished
}

// Confirm says that the workload which a migration has brought stays here.
func (c *Controller) Confirm(ctx context.Context, name string, id migration.ID) {
	if c == nil {
		return
	}
	c.mu.Lock()
	if p := c.state.Arrivals[name]; p != nil && p.Migration == id {
		p.Confirmed = true
	}
	c.mu.Unlock()
	_ = c.Conclude(ctx) // Check repeats it, and reports an error
}

// Conclude ends the arrivals whose outcome is known. Arrivals that overlap in time may rely on each other's files, so
// they share the journal: it is kept if one of them stays, and undone when the last has failed.
func (c *Controller) Conclude(ctx context.Context) error {
	if c == nil {
		return nil
	}
	if ended, _, _ := c.outcomes(); len(ended) == 0 {
		return nil
	}
	c.installing.Lock()
	defer c.installing.Unlock()
	ended, staying, areAll := c.outcomes()
	if len(ended) == 0 {
		return nil
	}
	if len(staying) > 0 || areAll {
		if err := c.endJournal(ctx, cmp.Or(slices.Concat(staying, ended)...), len(staying) > 0); err != nil {
			return err
		}
	}
	var failed error
	for _, name := range ended {
		failed = errors.Join(failed, volumes.RemoveAll(c.copyOf(name)))
	}
	for _, name := range staying {
		c.noteStay(ctx, name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range ended {
		delete(c.state.Arrivals, name)
		delete(c.arriving, name)
	}
	return errors.Join(failed, c.saveLocked())
}

// outcomes returns the workloads whose arrival has ended, and those among them that stay.
func (c *Controller) outcomes() (ended, staying []string, areAll bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.state.Arrivals)) {
		isKnown, stays := c.state.Arrivals[name].outcome(c.here.Store.Get(name))
		if isKnown {
			ended = append(ended, name)
		}
		if stays {
			staying = append(staying, name)
		}
	}
	return ended, staying, len(ended) == len(c.state.Arrivals)
}

// endJournal keeps or undoes the journal, and lists what that sets aside under a workload's name.
func (c *Controller) endJournal(ctx context.Context, name string, keeps bool) error {
	j := c.journal()
	changes, err := j.Changes()
	if err != nil {
		return err
	}
	aside := filepath.Join(c.here.Store.Dir(), "set-aside", name+"-"+time.Now().UTC().Format("20060102-150405.000"))
	if keeps {
		err = j.Keep(aside)
	} else {
		err = cmp.Or(j.Undo(ctx, aside), c.tellHost(ctx, changes))
	}
	if files.Exists(aside) {
		err = errors.Join(err, c.here.Asides.Add(name, commonPathIn(aside), aside))
	}
	return err
}

// commonPathIn returns the longest path at or below which all files of a directory lie, as a path on the host.
func commonPathIn(dir string) string {
	common := "/"
	for {
		entries, _ := os.ReadDir(filepath.Join(dir, common)) // a file has none
		if len(entries) != 1 {
			return common
		}
		common = filepath.Join(common, entries[0].Name())
	}
}

// noteStay gives this host the claims and the history of a workload that has come to stay.
func (c *Controller) noteStay(ctx context.Context, name string) {
	merged, stamps := map[inventory.Path]string{}, map[inventory.Path]stamp{}
	a := c.arrivalOf(name) // nil if an earlier worker has received it: the history then lacks this version
	if a != nil && len(a.parts) > 0 && c.inventory.Refresh(ctx, a.target.untouchable) == nil {
		for p, part := range a.parts {
			item, _ := c.inventory.Item(part.Path, inventory.PathsOf(slices.Concat(part.Except.All(), a.target.untouchable.Below(part.Path))...))
			merged[p], _, stamps[p] = c.sumOf(item, history{})
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if cl := c.state.Arrivals[name].Claims; name != aheadName {
		c.state.Claims[name] = &cl
		if c.state.Origin = cmp.Or(c.state.Origin, cl.From); c.state.Origin != cl.From {
			c.state.Origin = ownOrigin
		}
	}
	if a == nil {
		return
	}
	for p, sums := range a.sums {
		h := c.state.History[p]
		if _, isTaken := a.parts[p]; isTaken || !slices.Contains(h.Sums, sums[0]) {
			h = h.withSums(sums...)
		}
		now := stamps[p]
		if plain, _, _ := strings.Cut(sums[0], "+"); now.Plain == plain { // it is that version here too
			now.Sum = sums[0]
		} else if merged[p] != "" && merged[p] != sums[0] {
			h.Merged = merged[p]
		}
		c.state.History[p] = h.withStamp(now)
	}
}
