package local

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// Items that are not a workload's own come along unasked up to these limits, in all. Beyond them the largest need a decision.
const (
	maxBytes = 1 << 30
	maxNames = 200_000
)

// An unclaimed log, cache or temporary file comes along up to these limits. Each of its changes may lengthen a pause.
const (
	maxScratchBytes = 16 << 20
	maxScratchNames = 2_000
)

// subject is the tree for which items are sorted. The zero subject has no claims.
type subject struct {
	spec   workload.Spec // with its detected volumes
	cgroup string
	// besides are further paths that are not to be offered, such as the directory of a checkpoint.
	besides []string
}

func subjectOf(w workload.Status) subject { return subject{spec: w.Spec, cgroup: w.Cgroup} }

// sorter says what each item is to one subject, by the claims of a moment.
type sorter struct {
	c    *Controller
	name string
	own  claims
	// readers are the users as whom it runs, or nil if that includes root.
	readers []uint32
	// ownsRoot says that it sees none of the host's files but its volumes.
	ownsRoot bool
	mounts   mounts.Table

	start, changed, used inventory.Paths // its own claims
	decided              inventory.Paths
	staying              map[string]bool // which of those stay

	others []other
	// except covers what is offered to it in no case: volumes, what stays, and what follows other services.
	except  inventory.Paths
	volumes inventory.Paths
	// made are the mount points that drover has made for workloads.
	made      inventory.Paths
	histories map[inventory.Path]history
}

// other is another service of the host, or one that has left it.
type other struct {
	name string
	claims
	isWorkload bool
}

// sorterFor takes a snapshot of the host's claims.
func (c *Controller) sorterFor(ctx context.Context, sub subject) (*sorter, error) {
	const servicesLast = 30 * time.Second
	services, err := c.unmanagedServices(ctx, servicesLast)
	if err != nil {
		return nil, err
	}
	table, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	links, err := resources.LinksOn(c.here).Paths()
	if err != nil {
		return nil, err
	}
	s := &sorter{c: c, name: sub.spec.Name, ownsRoot: sub.spec.Traits().OwnRoot, mounts: table, staying: map[string]bool{}}
	pids, all := proc.InCgroup(sub.cgroup), c.here.Store.All()
	if sub.cgroup == "" {
		pids = nil
	}
	c.inventory.TakeEvents()

	c.mu.Lock()
	c.updateClaimsLocked(all)
	if s.name != "" {
		own := c.claimsLocked(s.name)
		c.uses.addTo(own, c.groupOf(sub.cgroup))
		if own.noted = time.Now(); len(pids) > 0 && !sub.spec.Traits().OwnRoot {
			own.Users = usersOf(pids)
		}
		own.Volumes = pathsOf(sub.spec.Found())
		s.own = *own
	}
	for name, cl := range c.state.Claims {
		if r := c.here.Store.Get(name); name != s.name && (r.Listed() || !cl.Left.IsZero()) {
			s.others = append(s.others, other{name, *cl, true})
		}
	}
	s.histories = maps.Clone(c.state.History)
	decisions := c.state.Decisions
	c.mu.Unlock()

	for _, service := range services {
		cl, group := c.claimsOfUnmanaged(service)
		isWorkload := slices.ContainsFunc(all, func(r records.Record) bool { return r.Listed() && c.groupOf(r.Place.Cgroup) == group })
		if !isWorkload && group != c.groupOf(sub.cgroup) {
			s.others = append(s.others, other{name: service.Name, claims: cl})
		}
	}
	slices.SortFunc(s.others, func(a, b other) int { return cmp.Compare(a.name, b.name) })
	s.readers = readersOf(sub.spec, pids)
	s.start, s.changed = inventory.PathsOf(s.own.Start...), inventory.PathsOf(s.own.Changed...)
	s.used = inventory.PathsOf(slices.Concat(s.own.Start, s.own.Changed, s.own.Opened, s.own.Named)...)
	s.addDecisions(decisions, sub.spec)
	s.volumes = inventory.PathsOf(links...) // each host makes its own
	s.addVolumes(sub, all)
	s.addOthers()
	return s, nil
}

func pathsOf(texts []string) (all []inventory.Path) {
	for _, text := range texts {
		all = append(all, inventory.Path(text))
	}
	return all
}

// readersOf returns the users whose rights a tree has on the host's files, or nil if it has root's.
func readersOf(spec workload.Spec, pids []int) []uint32 {
	const nobody = 65534
	if spec.Traits().OwnRoot {
		return []uint32{}
	}
	if len(pids) == 0 || slices.ContainsFunc(pids[:min(len(pids), 32)], func(pid int) bool { return proc.StatusHead(pid).Int("Uid") == 0 }) {
		return nil
	}
	return append(usersOf(pids), nobody)
}

// addDecisions notes what an operator has decided for the host, and for this workload.
func (s *sorter) addDecisions(d workerapi.LocalDecisions, spec workload.Spec) {
	stay := slices.Clone(d.Stay)
	for _, accepted := range spec.Accepted {
		if kind, at, _ := strings.Cut(accepted, ":"); kind == "stays" || kind == "differs" {
			stay = append(stay, at)
		}
	}
	for _, at := range d.Take {
		s.decided.Add(at)
	}
	for _, at := range stay {
		if path.IsAbs(at) {
			s.decided.Add(at)
			s.staying[path.Clean(at)] = true
			s.except.Add(at)
		}
	}
}

// stays reports whether an operator has decided that a path stays.
func (s *sorter) stays(at string) bool { return s.staying[s.decided.Covering(at)] }

// addVolumes leaves out the volumes of all workloads, by each of their paths.
func (s *sorter) addVolumes(sub subject, all []records.Record) {
	dirs := slices.Clone(sub.besides)
	add := func(spec workload.Spec) {
		for _, v := range spec.Volumes {
			if !v.Shared || spec.Name == s.name {
				dirs = append(dirs, volumes.Members(v.Host)...)
				dirs = append(dirs, v.Host)
			}
		}
		if spec.Rootfs != "" && spec.Rootfs != "/" {
			dirs = append(dirs, spec.Rootfs)
		}
	}
	add(sub.spec)
	for _, r := range all {
		if r.State != records.Gone {
			add(r.Spec)
			s.made = s.made.With(inventory.PathsOf(slices.Concat(r.Place.Points, r.Place.Stubs)...))
		}
	}
	for _, dir := range dirs {
		for _, alias := range inventory.Aliases(s.mounts, mounts.Resolve(dir)) {
			s.volumes.Add(strings.TrimPrefix(alias, s.c.root))
		}
	}
	s.except = s.except.With(s.volumes)
}

// addOthers leaves out what follows other services, unless this one uses it too. What a workload has left behind is left out
// only until somebody changes it.
func (s *sorter) addOthers() {
	s.except = s.except.With(inventory.PathsOf(s.own.Bundled...))
	for _, o := range s.others {
		for _, p := range slices.Concat(o.Changed, o.Start, o.Bundled) {
			if !s.used.Meets(string(p)) && !s.isRevived(o, p) {
				s.except.Add(string(p))
			}
		}
		for _, p := range o.Volumes {
			if o.Left.IsZero() {
				s.except.Add(string(p))
			}
		}
	}
}

// isRevived reports whether somebody has changed a path after a workload has left it behind.
func (s *sorter) isRevived(o other, at inventory.Path) bool {
	const lastWrites = 10 * time.Second
	if o.Left.IsZero() {
		return false
	}
	item, _ := s.c.inventory.Item(string(at), s.volumes)
	return item.Touched.After(o.Left.Add(lastWrites))
}

// firstLogin is the first number of a person's account.
const firstLogin = 1000

// claimOn says how sure it is that the subject uses an item, and why.
func (s *sorter) claimOn(item inventory.Item) (Claim, string) {
	at := string(item.Path)
	switch {
	case s.start.Covers(at):
		return owned, "its settings or its code are there"
	case s.changed.Covers(at):
		return owned, "it changes it"
	case item.UID < firstLogin && slices.Contains(s.own.Users, item.UID):
		return owned, "its user owns it"
	case s.used.Meets(at):
		return used, "it opens or names it"
	case slices.ContainsFunc(item.Owners, func(uid uint32) bool { return slices.Contains(s.own.Users, uid) }):
		return used, "its user owns files in it"
	}
	return unclaimed, ""
}

// ownerOf returns the other service whose system user owns an item, or "".
func (s *sorter) ownerOf(item inventory.Item) string {
	for _, o := range s.others {
		if item.UID < firstLogin && o.Left.IsZero() && slices.Contains(o.Users, item.UID) {
			return o.name
		}
	}
	return ""
}

// checkpoints returns those that nobody has decided about. They have local files themselves, so each would hold all earlier ones.
func (s *sorter) checkpoints() inventory.Paths {
	return inventory.PathsOf(slices.DeleteFunc(s.c.inventory.Checkpoints().All(), func(p inventory.Path) bool {
		return s.decided.Covers(string(p)) || s.except.Covers(string(p))
	})...)
}

// parts returns the items that have changed after a generation. A path in one is an item of its own if the subject
// changes it or has its settings there, or an operator has decided about it.
func (s *sorter) parts(since inventory.Generation) []inventory.Item {
	var inner inventory.Paths
	bundled := inventory.PathsOf(s.own.Bundled...)
	for _, p := range slices.Concat(s.own.Start, s.own.Changed, s.decided.All()) {
		at := string(p)
		if item := inventory.ItemOf(at); item != "" && item != at && !s.stays(at) && !s.volumes.Covers(at) && !bundled.Covers(at) && inventory.ClassOf(at) != inventory.Identity {
			inner.Add(at)
		}
	}
	except := s.except.With(inner, s.checkpoints())
	items := slices.DeleteFunc(s.c.inventory.Items(since, except), func(item inventory.Item) bool {
		return item.Files == 0 && s.made.Has(string(item.Path))
	})
	for _, p := range inner.All() {
		if !s.c.inventory.ChangedSince(string(p), since) {
			continue
		}
		if item, has := s.c.inventory.Item(string(p), inventory.PathsOf(except.Below(string(p))...)); has {
			items = append(items, item)
		}
	}
	slices.SortFunc(items, func(a, b inventory.Item) int { return cmp.Compare(a.Path, b.Path) })
	return items
}

// offers returns what could go with the subject, among the items that have changed after a generation. They have no sums.
func (s *sorter) offers(since inventory.Generation) (all []Offer) {
	var shipped, removed inventory.Paths
	hasConffiles := false
	for _, item := range s.parts(since) {
		at := string(item.Path)
		o := Offer{Item: item, IsTaken: s.decided.Covers(at)}
		o.Claim, o.Why = s.claimOn(item)
		if !o.IsTaken && !s.mayOffer(o) {
			continue
		}
		if strings.HasPrefix(at, "/etc/") {
			if !hasConffiles {
				shipped, removed = s.c.inventory.Conffiles()
				hasConffiles = true
			}
			o.Shipped, o.Removed = o.among(shipped), o.among(removed)
		}
		if o.Names == 0 && len(o.Removed) == 0 && o.Claim != owned && len(s.histories[o.Path].Sums) == 0 {
			continue
		}
		all = append(all, o)
	}
	markUndecided(all)
	return all
}

// among returns those of some paths that are in the offer.
func (o Offer) among(paths inventory.Paths) []inventory.Path {
	if paths.Has(string(o.Path)) {
		return []inventory.Path{o.Path}
	}
	except := inventory.PathsOf(o.Except...)
	return slices.DeleteFunc(paths.Below(string(o.Path)), func(p inventory.Path) bool { return except.Covers(string(p)) })
}

func (s *sorter) mayOffer(o Offer) bool {
	switch o.Class {
	case inventory.Identity, inventory.Bound:
		return false
	case inventory.Access:
		return s.start.Covers(string(o.Path))
	case inventory.Scratch:
		if o.Claim == unclaimed && (mounts.Below("/tmp", string(o.Path)) || o.Bytes > maxScratchBytes || o.Names > maxScratchNames) {
			return false
		}
	}
	return o.Claim != unclaimed || s.ownerOf(o.Item) == ""
}

// markUndecided marks the largest offers that the subject does not own, until the others are within the limits.
func markUndecided(all []Offer) {
	var open []*Offer
	for i := range all {
		if o := &all[i]; o.Claim != owned && !o.IsTaken {
			open = append(open, o)
		}
	}
	weight := func(o *Offer) float64 { return max(float64(o.Bytes)/maxBytes, float64(o.Names)/maxNames) }
	slices.SortStableFunc(open, func(a, b *Offer) int { return cmp.Compare(weight(a), weight(b)) })
	var bytes, names int64
	for _, o := range open {
		bytes, names = bytes+o.Bytes, names+int64(o.Names)
		o.IsUndecided = bytes > maxBytes || names > maxNames
	}
}

// describe gives offers their sums, their history and their patches.
func (s *sorter) describe(offers []Offer) {
	const maxDigests = 10_000
	digests := 0
	for i := range offers {
		o := &offers[i]
		if o.IsGone {
			continue
		}
		o.Sum, o.Digests, o.stamp = s.c.sumOf(o.Item, s.histories[o.Path])
		if digests += len(o.Digests); digests > maxDigests {
			o.Digests = nil
		}
		o.Earlier = slices.DeleteFunc(slices.Clone(s.histories[o.Path].Sums), func(sum string) bool { return sum == o.Sum })
		o.IsClosed = o.Claim == unclaimed && !s.couldRead(string(o.Path))
		o.Patches = s.c.inventory.PatchesIn(o.Item)
	}
}

// gone returns offers for the items that have come or gone before, and that somebody has removed since.
func (s *sorter) gone() (all []Offer) {
	for _, p := range slices.Sorted(maps.Keys(s.histories)) {
		if _, err := os.Lstat(s.c.root + string(p)); os.IsNotExist(err) && !s.except.Meets(string(p)) {
			all = append(all, Offer{Path: p, IsGone: true, Earlier: s.histories[p].Sums})
		}
	}
	return all
}

// couldRead reports whether nothing shows that a path is closed to the subject's users. Any right of a group counts, which
// covers ACLs too.
func (s *sorter) couldRead(at string) bool {
	for ; s.readers != nil && at != "/"; at = path.Dir(at) {
		info, err := os.Stat(s.c.root + at)
		if err != nil {
			continue
		}
		st := info.Sys().(*syscall.Stat_t)
		isOpen := info.Mode().Perm()&0o007 != 0 || info.Mode().Perm()&0o070 != 0 && st.Gid != 0
		if len(s.readers) == 0 || !isOpen && !slices.Contains(s.readers, st.Uid) {
			return false
		}
	}
	return true
}
