package local

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// Items answers a query for this host's local files.
func (c *Controller) Items(ctx context.Context, q workerapi.LocalQuery) ([]workerapi.LocalItem, error) {
	s, err := c.sorterFor(ctx, subject{})
	if err != nil {
		return nil, err
	}
	if err := c.inventory.Refresh(ctx, inventory.PathsOf(slices.Collect(maps.Keys(s.staying))...)); err != nil {
		return nil, err
	}
	if len(q.Paths) > 0 {
		return s.itemsAt(q)
	}
	all := s.listClaimed()
	for _, item := range s.parts(0) {
		if item.Names > 0 && !inventory.IsDisposable(string(item.Path)) {
			all = append(all, s.unclaimedItem(item))
		}
	}
	for _, p := range s.checkpoints().All() {
		item, _ := c.inventory.Item(string(p), inventory.Paths{})
		all = append(all, s.describeItem(item, workerapi.Unclaimed))
		all[len(all)-1].Why = "it is a checkpoint, and so is not copied unasked"
	}
	for _, o := range s.offers(0) {
		if i := slices.IndexFunc(all, func(item workerapi.LocalItem) bool { return o.IsUndecided && item.Name == string(o.Path) }); i >= 0 {
			all[i].Fate, all[i].Why = workerapi.Undecided, "it is too large to come along unasked"
		}
	}
	asides, err := c.here.Asides.Sized()
	for _, aside := range asides {
		all = append(all, workerapi.LocalItem{
			Kind: workerapi.LocalFile, Name: aside.Path, Fate: workerapi.Unclaimed, Why: "it was set aside for " + aside.Workload, Bytes: aside.Bytes,
		})
		if s.stays(aside.Path) {
			all[len(all)-1].Fate = workerapi.Left
		}
	}
	slices.SortStableFunc(all, func(a, b workerapi.LocalItem) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// itemsAt describes the paths of another host's items.
func (s *sorter) itemsAt(q workerapi.LocalQuery) (all []workerapi.LocalItem, _ error) {
	except := inventory.PathsOf(q.Except...)
	for _, at := range q.Paths {
		if !path.IsAbs(at) || path.Clean(at) != at {
			return nil, errs.New(errs.Invalid, "%.200q is no absolute path", at)
		}
		item, has := s.c.inventory.Item(at, inventory.PathsOf(except.Below(at)...))
		item.Path = inventory.Path(at)
		if described := s.describeItem(item, workerapi.Unclaimed); has || len(described.Earlier) > 0 {
			all = append(all, described)
		}
	}
	return all, nil
}

func (s *sorter) describeItem(item inventory.Item, fate workerapi.Fate) workerapi.LocalItem {
	out := workerapi.LocalItem{
		Kind: workerapi.LocalFile, Name: string(item.Path), Fate: fate, Bytes: item.Bytes, Files: item.Files, Changed: item.Modified,
		Earlier: s.histories[item.Path].Sums,
	}
	out.Sum, _, _ = s.c.sumOf(item, s.histories[item.Path])
	for _, p := range item.Except {
		out.Except = append(out.Except, string(p))
	}
	return out
}

// listClaimed describes what is offered to no workload but its own, and what stays.
func (s *sorter) listClaimed() (all []workerapi.LocalItem) {
	for _, p := range s.except.All() {
		at := string(p)
		if s.stays(at) {
			all = append(all, workerapi.LocalItem{Kind: workerapi.LocalFile, Name: at, Fate: workerapi.Left, Why: "an operator has decided so"})
			continue
		}
		item, _ := s.c.inventory.Item(at, inventory.PathsOf(s.except.Below(at)...))
		if item.Names == 0 || item.Class == inventory.Identity || inventory.IsDisposable(at) && !s.volumes.Has(at) {
			continue
		}
		out := s.describeItem(item, workerapi.Follows)
		out.Services, out.Why = s.usersOfVolume(at), "it is a volume"
		if len(out.Services) == 0 {
			out.Fate, out.Services, out.Why = s.fateOf(p)
		}
		all = append(all, out)
	}
	return all
}

// usersOfVolume returns the workloads of this host that have a volume or their root at a path.
func (s *sorter) usersOfVolume(at string) (names []string) {
	for _, r := range s.c.here.Store.All() {
		has := func(dir string) bool {
			return dir != "" && (mounts.Below(mounts.Resolve(dir), s.c.root+at) || volumes.InFamily(dir, s.c.root+at))
		}
		if r.Listed() && (slices.ContainsFunc(r.Spec.Carried(), has) || has(r.Spec.Rootfs)) {
			names = append(names, r.Spec.Name)
		}
	}
	slices.Sort(names)
	return names
}

// fateOf says which services a path follows, or has followed away.
func (s *sorter) fateOf(p inventory.Path) (_ workerapi.Fate, services []string, why string) {
	var left []string
	for _, o := range s.others {
		switch {
		case !slices.Contains(slices.Concat(o.Changed, o.Start, o.Volumes, o.Bundled), p):
		case !o.Left.IsZero():
			left = append(left, o.name)
		case slices.Contains(o.Start, p), slices.Contains(o.Bundled, p):
			services, why = append(services, o.name), cmp.Or(why, "it has settings or code of "+o.name)
		default:
			services, why = append(services, o.name), o.name+" changes it"
		}
	}
	if len(services) == 0 && len(left) > 0 {
		return workerapi.Outdated, left, left[0] + " has left it behind"
	}
	return workerapi.Follows, services, why
}

// unclaimedItem describes an item that no service has to itself.
func (s *sorter) unclaimedItem(item inventory.Item) workerapi.LocalItem {
	out := s.describeItem(item, workerapi.Unclaimed)
	for _, o := range s.others {
		if o.Left.IsZero() && inventory.PathsOf(slices.Concat(o.Opened, o.Named)...).Meets(out.Name) {
			out.Fate, out.Services, out.Why = workerapi.Follows, append(out.Services, o.name), cmp.Or(out.Why, o.name+" opens or names it")
		}
	}
	switch owner := s.ownerOf(item); {
	case s.decided.Covers(out.Name):
		out.Why = "an operator has decided that it comes along"
	case item.Class == inventory.Bound, item.Class == inventory.Access:
		out.Fate, out.Services, out.Why = workerapi.Unclaimed, nil, "it would act on another host, and so is not copied unasked"
	case owner != "":
		out.Fate, out.Services, out.Why = workerapi.Follows, []string{owner}, "the user of "+owner+" owns it"
	}
	return out
}
