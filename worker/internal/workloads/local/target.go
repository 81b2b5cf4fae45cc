package local

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/files/install"
	"drover/worker/internal/files/inventory"
	"drover/worker/internal/files/startfiles"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/state/records"
)

// target is this host as the place for one workload's offers.
type target struct {
	c             *Controller
	spec          workload.Spec
	from          string
	isReplacement bool

	histories map[inventory.Path]history
	// users has, by path, a service of this host that uses it and has not come from the same host. ofVolumes has those with
	// a volume there.
	users, ofVolumes map[string]string
	used             inventory.Paths
	// untouchable are the volumes of all workloads, and the paths that an operator has decided to stay.
	untouchable inventory.Paths
	// theirs are those among them that belong to the workload, or to others from its host.
	theirs inventory.Paths
}

// targetFor looks at this host's files and services for a workload that comes from the host from. members move with it.
// besides are further paths that are to stay as they are.
func (c *Controller) targetFor(ctx context.Context, spec workload.Spec, from string, members, besides []string) (*target, error) {
	if err := c.Conclude(ctx); err != nil {
		return nil, err
	}
	services, err := c.unmanagedServices(ctx, 0)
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
		default:
			t.addVolumes(r.Spec, false)
			t.isReplacement = t.isReplacement && hasLeft(r)
			if cl != nil && !hasLeft(r) {
				t.addUser(name, *cl)
			}
		}
	}
	t.histories = c.state.History
	for _, at := range c.state.Decisions.Stay {
		t.untouchable.Add(at)
	}
	c.mu.Unlock()

	t.untouchable = t.untouchable.With(t.theirs)
	return t, c.inventory.Refresh(ctx, t.untouchable)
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
	if kept := t.untouchable.Covering(at); kept != "" && !h.isTheirs {
		h.user, h.isVolume = t.ofVolumes[kept], true
		return h
	}
	_, err := os.Lstat(t.c.root + at)
	h.exists = err == nil
	item, _ := has.Item(at, t.exceptIn(o))
	h.sum, _ = has.Sum(item)
	h.isGenerated = item.IsGenerated || item.Files == 0
	h.hasRemoved = slices.ContainsFunc(o.Removed, func(p inventory.Path) bool {
		_, err := os.Lstat(t.c.root + string(p))
		return err == nil
	})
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
	toTake := fmt.Sprintf("`drover decide %s --take %s`", t.from, workload.ShellWord(at))
	toStay := fmt.Sprintf("`drover decide %s --stay %s`", t.from, workload.ShellWord(at))
	switch {
	case v.outcome == undecided:
		return v, errs.New(errs.Refused, "%s has %s in %d files, which is too much to come along unasked", at, megabytes(o.Bytes), o.Files).
			WithNext("to take it, run %s; to leave it, %s", toTake, toStay)
	case v.outcome == conflict && h.isVolume && h.user != "":
		return v, errs.New(errs.Refused, "%s uses %s, which is in a volume of %s here", t.spec.Name, at, h.user).
			WithNext("choose another target; if it can do without, run %s", toStay)
	case v.outcome == conflict && h.isVolume:
		return v, errs.New(errs.Refused, "%s uses %s, and it is decided that this host keeps its own", t.spec.Name, at).
			WithNext("choose another target; if this host's will do, run %s", toStay)
	case v.outcome == conflict:
		whose := "this host has its own"
		if h.user != "" {
			whose = h.user + " uses this host's"
		}
		return v, errs.New(errs.Refused, "%s differs from that of %s, and %s", clashText(o, h), t.from, whose).
			WithNext("to set this host's aside, run %s; to let each host keep its own, %s", toTake, toStay)
	case v.outcome == take && !o.IsGone:
		return v, fstab.Check(t.c.root + at)
	}
	return v, nil
}

func clashText(o Offer, h holding) string {
	if clashes := h.clashes(); len(clashes) == 1 {
		return string(clashes[0])
	}
	return string(o.Path)
}

func megabytes(n int64) string { return fmt.Sprintf("%d MB", (n+999_999)/1_000_000) }

// Check is the value of Finding.Check for local files.
const Check = "local files"

// comingFiles says which files a target has once a workload's have come along.
type comingFiles struct {
	// equal are as on the source. In present the target may have kept files of its own.
	equal, present inventory.Paths
	except         inventory.Paths
}

// has reports whether the target gets a file as the source has it.
func (c comingFiles) has(file string) bool {
	if item := c.present.Covering(file); item == "" || inventory.ClassOf(file) == inventory.Identity || len(c.except.Covering(file)) > len(item) {
		return false
	}
	_, err := os.Lstat(file)
	return c.equal.Covers(file) || err != nil
}

// CheckTarget says what becomes of a workload's local files on this host. comes reports whether a path will be as on
// the source.
func (c *Controller) CheckTarget(ctx context.Context, host string, inv workerapi.Inventory) (found []workerapi.Finding, comes func(file string) bool, _ error) {
	var coming comingFiles
	outline, err := ParseOutline(inv.Local)
	if err != nil {
		return nil, nil, err
	}
	spec := inv.Spec
	spec.Name = inv.Workload
	t, err := c.targetFor(ctx, spec, outline.Host, memberNames(inv), linkPaths(inv.Links))
	if err != nil {
		return nil, nil, err
	}
	var taken []Offer
	var bytes int64
	for _, o := range outline.Offers {
		v, refusal := t.judge(o)
		switch {
		case refusal != nil:
			found = append(found, refused(host, refusal))
		case v.outcome == take && !o.IsGone:
			taken, bytes = append(taken, o), bytes+o.Bytes
		case v.outcome != equal:
			continue
		}
		coming.add(o, v)
	}
	if _, refusal := t.missingNames(outline); refusal != nil {
		found = append(found, refused(host, refusal))
	}
	if free, err := files.FreeAt(c.here.Store.Dir()); err == nil && bytes > free/2 { // a copy lies there until the move ends
		found = append(found, workerapi.Finding{
			Check: Check, Host: host, Verdict: workerapi.NoGo, InPoints: true,
			Detail: fmt.Sprintf("the files that come along need twice %s, and %s are free", megabytes(bytes), megabytes(free)),
			Mend:   "free some space; or leave what is not needed, which `drover list local " + outline.Host + "` shows",
		})
	}
	if len(taken) > 0 {
		found = append(found, workerapi.Finding{Check: Check, Host: host, Verdict: workerapi.Go, Detail: describeTaken(taken, bytes)})
	}
	return append(found, checkSandbox(host, inv, coming)...), coming.has, nil
}

func refused(host string, why error) workerapi.Finding {
	return workerapi.Finding{Check: Check, Host: host, Verdict: workerapi.NoGo, Detail: why.Error(), Mend: errs.NextOf(why), InPoints: true}
}

// checkSandbox refuses a live move of a hardened unit whose sandbox needs files that are yet to come: it is made first.
func checkSandbox(host string, inv workerapi.Inventory, coming comingFiles) []workerapi.Finding {
	missing := slices.DeleteFunc(startfiles.Named(strings.Join(inv.Hardening, " ")), func(at string) bool { return files.Exists(at) || !coming.has(at) })
	if len(missing) == 0 || !inv.Options.Seated || inv.Cold {
		return nil
	}
	return []workerapi.Finding{{
		Check: Check, Host: host, Verdict: workerapi.NoGo, InPoints: true, Live: true, Code: errs.Unprepared,
		Detail: fmt.Sprintf("the sandbox of %s needs %s, which this host lacks", inv.Unit, some(missing)), Mend: "run `drover prepare " + host + "`",
	}}
}

func (c *comingFiles) add(o Offer, v verdict) {
	c.present.Add(string(o.Path))
	if v.outcome != take || v.mode != install.Add {
		c.equal.Add(string(o.Path))
	}
	for _, p := range o.Except {
		c.except.Add(string(p))
	}
}

// describeTaken names the largest of the offers that come along, the claimed ones first.
func describeTaken(taken []Offer, bytes int64) string {
	const most = 5
	slices.SortStableFunc(taken, func(a, b Offer) int {
		return cmp.Or(cmp.Compare(min(len(b.Claim), 1), min(len(a.Claim), 1)), cmp.Compare(b.Bytes, a.Bytes))
	})
	var names []string
	for _, o := range taken[:min(len(taken), most)] {
		names = append(names, string(o.Path))
	}
	text := strings.Join(names, ", ")
	if len(taken) > most {
		text += fmt.Sprintf(" and %d more", len(taken)-most)
	}
	return fmt.Sprintf("these come along (%s), and what they replace is set aside: %s", megabytes(bytes), text)
}

func memberNames(inv workerapi.Inventory) []string { return slices.Collect(maps.Keys(inv.Members)) }

// linkPaths returns the paths at which a workload gets links to its volumes.
func linkPaths(links []workerapi.VolumeLink) (paths []string) {
	for _, l := range links {
		paths = append(paths, l.Path)
	}
	return paths
}
