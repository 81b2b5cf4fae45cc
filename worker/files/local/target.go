package local

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	"drover/worker/files/inventory"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// target is this host as the place for one workload's offers.
type target struct {
	c             *Controller
	spec          workload.Spec
	from          string
	isReplacement bool
	since         time.Time // see state.Since
	left          time.Time // when the workload went from this host, or zero

	histories map[inventory.Path]history
	// users has, by path, a service of this host that uses it and has not come from the same host. ofVolumes has those with
	// a volume there.
	users, ofVolumes map[string]string
	used             inventory.Paths
	// untouchable are the volumes of all workloads, and the paths that an operator has decided to stay.
	untouchable inventory.Paths
	// theirs are those among them that belong to the workload, or to others from its host, and this host's checkpoints.
	theirs inventory.Paths
	// ofKin are the settings and data of other workloads that have come from the same host, and run here.
	ofKin inventory.Paths
}

// targetFor looks at this host's files and services for a workload that comes from the host from. members move with it.
// besides are further paths that are to stay as they are.
func (c *Controller) targetFor(ctx context.Context, spec workload.Spec, from string, members, besides []string) (*target, error) {
	if err := c.Conclude(ctx); err != nil {
		return nil, err
	}
	services, err := c.unmanagedServices(ctx, c.servicesLast)
	if err != nil {
		return nil, err
	}
	t := &target{c: c, spec: spec, from: from, users: map[string]string{}, ofVolumes: map[string]string{}}
	t.theirs = inventory.PathsOf(besides...)
	t.addVolumes(spec, true)
	for _, service := range services {
		cl, _ := c.claimsOfUnmanaged(service)
		t.addUser(service.Name, cl)
	}
	all := c.here.Store.All()
	c.inventory.TakeEvents()

	c.mu.Lock()
	c.updateClaimsLocked(all)
	t.isReplacement = len(services) == 0 && (c.state.Origin == "" || c.state.Origin == from)
	for _, r := range all {
		name := r.Spec.Name
		cl, comes := c.state.Claims[name], c.state.Arrivals[name]
		isKin := name == spec.Name || slices.Contains(members, name) || comes != nil && comes.Claims.From == from || cl != nil && cl.From == from
		switch {
		case r.State == records.Gone:
		case isKin, r.State == records.Reserved && comes == nil: // it has not said yet where it comes from
			t.addVolumes(r.Spec, true)
			if cl != nil && name != spec.Name && r.Alive() && !hasLeft(r) {
				t.ofKin = t.ofKin.With(inventory.PathsOf(slices.Concat(cl.Start, cl.Changed)...))
			}
		default:
			t.addVolumes(r.Spec, false)
			t.isReplacement = t.isReplacement && hasLeft(r)
			if cl != nil && !hasLeft(r) {
				t.addUser(name, *cl)
			}
		}
	}
	t.histories, t.since = c.state.History, c.state.Since[from]
	if cl := c.state.Claims[spec.Name]; cl != nil {
		t.left = cl.Left
	}
	for _, at := range c.state.Decisions.Stay {
		t.untouchable.Add(at)
	}
	c.mu.Unlock()

	t.untouchable = t.untouchable.With(t.theirs)
	err = c.inventory.Refresh(ctx, t.untouchable)
	t.theirs = t.theirs.With(c.inventory.Checkpoints())
	t.untouchable = t.untouchable.With(t.theirs)
	return t, err
}

func (t *target) addVolumes(spec workload.Spec, isKin bool) {
	for _, v := range spec.Volumes {
		switch at := strings.TrimPrefix(mounts.Resolve(v.Host), t.c.root); {
		case isKin:
			t.theirs.Add(at)
			t.theirs.Add(strings.TrimPrefix(v.Host, t.c.root))
		case !v.Shared:
			t.untouchable.Add(at)
			t.ofVolumes[at] = spec.Name
		}
	}
}

func (t *target) addUser(name string, cl claims) {
	for _, p := range slices.Concat(cl.Changed, cl.Opened, cl.Start, cl.Bundled) {
		t.used.Add(string(p))
		t.users[string(p)] = name
	}
}

// userOf returns a service of this host that uses something in an offer, or "".
func (t *target) userOf(o Offer) string {
	if user := t.users[t.used.Covering(string(o.Path))]; user != "" {
		return user
	}
	except := inventory.PathsOf(o.Except...)
	for _, p := range t.used.Below(string(o.Path)) {
		if !except.Covers(string(p)) {
			return t.users[string(p)]
		}
	}
	return ""
}

// holding looks at what this host has in an offer's place.
func (t *target) holding(o Offer) holding {
	at, has := string(o.Path), t.c.inventory
	t.c.mu.Lock()
	h := holding{history: t.histories[o.Path], user: t.userOf(o), isTheirs: t.theirs.Covers(at) || has.IsForeign(at)}
	t.c.mu.Unlock()
	isOwnLink := o.Claim == owned && !o.IsDir
	h.isTheirs = h.isTheirs || o.Claim == unclaimed && t.ofKin.Covers(at) || !isOwnLink && leadsTo(t.c.root, at, t.untouchable)
	if kept := t.untouchable.Covering(at); kept != "" && !h.isTheirs {
		h.user, h.isVolume = t.ofVolumes[kept], true
		return h
	}
	_, err := os.Lstat(t.c.root + at)
	h.exists = err == nil
	item, isListed := has.Item(at, t.exceptIn(o))
	h.sum, _, _ = t.c.sumOf(item, h.history)
	h.shape, h.isUntouched = item.Shape, h.exists && item.Touched.Before(t.left)
	h.isGenerated = item.IsGenerated || item.Files == 0
	h.hasRemoved = slices.ContainsFunc(o.Removed, func(p inventory.Path) bool {
		_, err := os.Lstat(t.c.root + string(p))
		return err == nil
	})
	h.hasSamePatches = isListed && maps.Equal(has.PatchesIn(item), o.Patches)
	for p, base := range o.Patches {
		if f, isPackages := has.Packages().At(string(p)); isPackages {
			h.isPackaged, h.isOtherVersion = true, h.isOtherVersion || f.RecordedSum(string(p)) != base
		}
	}
	h.clashes = func() []inventory.Path {
		if o.Digests == nil && item.Files > 0 {
			return []inventory.Path{o.Path}
		}
		return has.Clashes(o.Digests)
	}
	return h
}

// wanted returns the adjustments that this host makes. One with services of its own makes only those that the workload claims.
func (t *target) wanted(o Outline) []inventory.Adjustment {
	claimed := inventory.PathsOf(slices.Concat(o.Claims.Start, o.Claims.Changed, o.Claims.Programs)...)
	return slices.DeleteFunc(slices.Clone(o.Adjustments), func(a inventory.Adjustment) bool {
		return !t.isReplacement && !claimed.Covers(string(a.Path))
	})
}

// exceptIn returns the paths in an offer that neither host counts.
func (t *target) exceptIn(o Offer) inventory.Paths {
	return inventory.PathsOf(slices.Concat(o.Except, t.untouchable.Below(string(o.Path)))...)
}

// judge decides about an offer. The error says why the workload cannot come unless somebody acts.
func (t *target) judge(o Offer) (verdict, error) {
	h := t.holding(o)
	v, at := decide(o, h, t.isReplacement), string(o.Path)
	switch {
	case v.outcome == undecided:
		return v, errs.New(errs.Refused, "%s has %s in %d files, which is too much to come along unasked", at, megabytes(o.Bytes), o.Files).
			WithNext("to take it, run %s; to leave it, %s", t.toTake(o.Path), t.toStay(o.Path))
	case v.outcome == conflict && h.isVolume && h.user != "":
		return v, errs.New(errs.Refused, "%s uses %s, which is in a volume of %s here", t.spec.Name, at, h.user).
			WithNext("choose another target; if it can do without, run %s", t.toStay(o.Path))
	case v.outcome == conflict && h.isVolume:
		return v, errs.New(errs.Refused, "%s uses %s, and it is decided that this host keeps its own", t.spec.Name, at).
			WithNext("choose another target; if this host's will do, run %s", t.toStay(o.Path))
	case v.outcome == conflict:
		return v, t.conflictAt(clashText(o, h), o.Path, h.user)
	case v.outcome == take && !o.IsGone:
		return v, fstab.Check(t.c.root + at)
	}
	return v, nil
}

// conflictAt returns the refusal for a file of an item that differs here. user is a service that uses this host's, or "".
func (t *target) conflictAt(file string, item inventory.Path, user string) error {
	whose := "this host has its own"
	if user != "" {
		whose = user + " uses this host's"
	}
	return errs.New(errs.Refused, "%s differs from that of %s, and %s", file, t.from, whose).
		WithNext("to set this host's aside, run %s; to let each host keep its own, %s", t.toTake(item), t.toStay(item))
}

// toTake and toStay return the commands with which an operator decides about some items.
func (t *target) toTake(items ...inventory.Path) string {
	return fmt.Sprintf("`drover decide %s --take %s`", t.from, joinedWords(items, " --take "))
}

func (t *target) toStay(items ...inventory.Path) string {
	return fmt.Sprintf("`drover decide %s --stay %s`", t.from, joinedWords(items, " --stay "))
}

func joinedWords(items []inventory.Path, between string) string {
	var words []string
	for _, p := range items {
		words = append(words, workload.ShellWord(string(p)))
	}
	return strings.Join(words, between)
}

func clashText(o Offer, h holding) string {
	if clashes := h.clashes(); len(clashes) == 1 {
		return string(clashes[0])
	}
	return string(o.Path)
}

func megabytes(n int64) string { return fmt.Sprintf("%d MB", (n+999_999)/1_000_000) }
