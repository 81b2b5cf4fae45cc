package local

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
)

// outline lists all that a subject is offered now.
func (c *Controller) outline(ctx context.Context, sub subject) (Outline, *sorter, inventory.Generation, error) {
	s, err := c.sorterFor(ctx, sub)
	if err != nil {
		return Outline{}, nil, 0, err
	}
	if err := c.inventory.Refresh(ctx, s.except); err != nil {
		return Outline{}, nil, 0, err
	}
	generation := c.inventory.Generation()
	o := Outline{Host: c.host, Time: time.Now().UTC(), Offers: s.offers(0), Names: readNames(c.root), Claims: s.own}
	o.HostNames, o.TakesNames = s.hostNames(), s.decided.Has(hostsFile)
	o.Choices, o.TakesChoices = s.choices(), s.decided.Has(alternativesDir)
	if !s.ownsRoot {
		o.Adjustments = c.inventory.Adjustments(s.except)
	}
	s.describe(o.Offers)
	o.Offers = append(o.Offers, s.gone()...)
	return o, s, generation, nil
}

// Inspect adds the outline of a tree's local files to its inventory. It returns findings, and the paths that are offered.
// The tree need not be a workload yet.
func (c *Controller) Inspect(ctx context.Context, w workload.Status, inv *workerapi.Inventory) ([]workerapi.Finding, inventory.Paths, error) {
	if c == nil || !applies(w.Spec) {
		return nil, inventory.Paths{}, nil
	}
	if !w.Spec.Traits().OwnRoot {
		c.noteOpen(w.Name, inv.Files)
	}
	sub := subject{spec: inv.Spec, cgroup: w.Cgroup}
	o, s, _, err := c.outline(ctx, sub)
	if err == nil && !w.Spec.Traits().OwnRoot && slices.ContainsFunc(inv.Files, func(f workerapi.File) bool { return c.isPatched(f.Path) }) {
		c.noteOpen(w.Name, inv.Files) // the first call may have seen an outdated inventory, and missed the patch
		o, s, _, err = c.outline(ctx, sub)
	}
	if err != nil {
		return nil, inventory.Paths{}, err
	}
	o.Names, o.Claims, o.Adjustments = installNames{}, claims{Programs: o.Claims.Programs}, nil // only a move needs them
	offered := o.Paths()
	for _, f := range inv.Files {
		if offered.Covers(f.Path) && c.inventory.IsLocal(f.Path) {
			o.Open = append(o.Open, inventory.Path(f.Path))
		}
	}
	inv.Local, err = json.Marshal(o)
	return s.ties(inv.Host), offered, err
}

// isPatched reports whether somebody has changed a package's file.
func (c *Controller) isPatched(at string) bool {
	_, isPackages := c.inventory.Packages().At(at)
	return isPackages && c.inventory.IsLocal(at)
}

// noteOpen adds the files that a tree has open or mapped to its claims. It may have opened them before the watch began.
func (c *Controller) noteOpen(name string, open []workerapi.File) {
	var paths, programs []inventory.Path
	for _, f := range open {
		switch item := inventory.ItemOf(f.Path); {
		case item == "", inventory.ClassOf(item) == inventory.Identity:
		case !inventory.IsPackageArea(f.Path):
			paths = append(paths, placeOf(f.Path))
		case c.isPatched(f.Path):
			paths = append(paths, inventory.Path(f.Path))
		case strings.Contains(f.Path, "bin/") || strings.Contains(f.Path, "/libexec/"):
			programs = append(programs, inventory.Path(f.Path))
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cl := c.claimsLocked(name)
	cl.Opened, cl.Programs = withPaths(cl.Opened, paths...), withPaths(cl.Programs, programs...)
}

// ties puts the subject into one set with each workload that changes files which it uses, or uses files which it changes.
func (s *sorter) ties(host string) (found []workerapi.Finding) {
	opened := inventory.PathsOf(slices.Concat(s.own.Changed, s.own.Opened)...)
	for _, o := range s.others {
		if r := s.c.here.Store.Get(o.name); !o.isWorkload || !o.Left.IsZero() || !r.Alive() {
			continue
		}
		common := s.firstCommon(o.Changed, opened)
		if common == "" {
			common = s.firstCommon(s.own.Changed, inventory.PathsOf(o.Opened...))
		}
		if common != "" {
			found = append(found, workerapi.Finding{
				Check: workerapi.CheckSet, Host: host, Verdict: workerapi.Go, Grade: workerapi.Warning, With: o.name,
				Detail: fmt.Sprintf("%s and %s both use %s, and one of them changes it", min(s.name, o.name), max(s.name, o.name), common),
				Mend:   "move both together, by --with",
			})
		}
	}
	return found
}

// firstCommon returns a path that one service changes and another uses, or "". Temporary files do not count, nor do those
// that each host keeps.
func (s *sorter) firstCommon(changed []inventory.Path, used inventory.Paths) string {
	shared := inventory.PathsOf(s.c.here.Store.Get(s.name).Spec.Shared()...)
	for _, p := range changed {
		at := string(p)
		item, exists := s.c.inventory.Item(at, inventory.Paths{})
		if used.Has(at) && exists && item.Class != inventory.Scratch && !s.stays(at) && !shared.Covers(at) {
			return at
		}
	}
	return ""
}
