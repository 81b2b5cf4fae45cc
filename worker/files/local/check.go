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
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/inventory"
	"drover/worker/files/startfiles"
	"drover/worker/host/packages"
)

// check is the value of Finding.Check for local files.
const check = "local files"

// comingFiles says which files a target has once a workload's have come along.
type comingFiles struct {
	// equal are as on the source. In present the target may have kept files of its own.
	equal, present inventory.Paths
	except         inventory.Paths
	open           inventory.Paths // Outline.Open
	packages       packages.Files  // the target's
}

// replacesOpen reports whether the target gets a file that the workload has open, so that it needs no other copy.
func (c comingFiles) replacesOpen(file string) bool {
	_, isPackages := c.packages.At(file)
	return c.open.Has(file) && !isPackages && c.has(file)
}

// has reports whether the target gets a file as the source has it.
func (c comingFiles) has(file string) bool {
	if item := c.present.Covering(file); item == "" || inventory.ClassOf(file) == inventory.Identity || len(c.except.Covering(file)) > len(item) {
		return false
	}
	_, err := os.Lstat(file)
	return c.equal.Covers(file) || err != nil
}

// CheckTarget says what becomes of a workload's local files on this host, and takes the open ones that come along from
// those that the inventory demands. comes reports whether a path will be as on the source.
func (c *Controller) CheckTarget(ctx context.Context, host string, inv *workerapi.Inventory) (found []workerapi.Finding, comes func(file string) bool, _ error) {
	var coming comingFiles
	outline, err := parseOutline(inv.Local)
	if err != nil {
		return nil, nil, err
	}
	spec := inv.Spec
	spec.Name = inv.Workload
	t, err := c.targetFor(ctx, spec, outline.Host, memberNames(*inv), linkPaths(inv.Links))
	if err != nil {
		return nil, nil, err
	}
	var taken []Offer
	var open []inventory.Path // which need a decision
	var bytes int64
	for _, o := range outline.Offers {
		v, refusal := t.judge(o)
		switch {
		case refusal != nil:
			if v.outcome == conflict || v.outcome == undecided {
				open = append(open, o.Path)
			}
			found = append(found, needsDecision(host, string(o.Path), refusal))
		case v.outcome == take && !o.IsGone:
			taken, bytes = append(taken, o), bytes+o.Bytes
		case v.outcome != equal:
			continue
		}
		coming.add(o, v)
	}
	if len(open) > 1 {
		all := errs.New(errs.Refused, "%d items of %s need a decision", len(open), t.from).WithNext("to leave them all, run %s", t.toStay(open...))
		found = append(found, refused(host, all))
	}
	if _, refusal := t.missingNames(outline); refusal != nil {
		found = append(found, needsDecision(host, hostsFile, refusal))
	}
	if _, refusal := t.missingChoices(outline); refusal != nil {
		found = append(found, needsDecision(host, alternativesDir, refusal))
	}
	if refusal := c.checkRoom(bytes); refusal != nil {
		found = append(found, refused(host, refusal))
	}
	if len(taken) > 0 {
		found = append(found, workerapi.Finding{Check: check, Host: host, Verdict: workerapi.Go, Detail: describeTaken(taken, bytes)})
	}
	if coming.open, coming.packages = inventory.PathsOf(outline.Open...), c.inventory.Packages(); !spec.Traits().OwnRoot {
		inv.Files = slices.DeleteFunc(slices.Clone(inv.Files), func(f workerapi.File) bool { return !f.Append && !f.Bound && coming.replacesOpen(f.Path) })
	}
	return append(found, checkSandbox(host, *inv, coming)...), coming.has, nil
}

// WithoutComing returns an inventory without the programs that come along as local files, and so need no copies.
func (c *Controller) WithoutComing(ctx context.Context, inv workerapi.Inventory) (workerapi.Inventory, error) {
	if c == nil || len(inv.Local) == 0 {
		return inv, nil
	}
	outline, err := parseOutline(inv.Local)
	open := inventory.PathsOf(outline.Open...)
	if err == nil && slices.ContainsFunc(inv.Files, func(f workerapi.File) bool { return (f.Program || f.Lent) && open.Has(f.Path) }) {
		_, _, err = c.CheckTarget(ctx, c.host, &inv)
	}
	return inv, err
}

// checkRoom fails unless this host has room for files, and for the copy of them that it keeps until their arrival ends.
func (c *Controller) checkRoom(bytes int64) error {
	if free, err := files.FreeAt(c.here.Store.Dir()); err == nil && bytes > free/2 {
		return errs.New(errs.Refused, "the files that come along need twice %s, and %s are free", megabytes(bytes), megabytes(free)).
			WithNext("free some space; or leave what is not needed, which `drover list local HOST` shows")
	}
	return nil
}

// needsDecision refuses moves and a first protection. Of a later one, health says that its points are incomplete.
func needsDecision(host, at string, why error) workerapi.Finding {
	f := refused(host, why)
	f.InPoints, f.Decision = false, "stays:"+at
	return f
}

// refused refuses only moves.
func refused(host string, why error) workerapi.Finding {
	return workerapi.Finding{Check: check, Host: host, Verdict: workerapi.NoGo, Detail: why.Error(), Mend: errs.NextOf(why), InPoints: true}
}

// checkSandbox refuses a live move of a hardened unit whose sandbox needs files that are yet to come: it is made first.
func checkSandbox(host string, inv workerapi.Inventory, coming comingFiles) []workerapi.Finding {
	missing := slices.DeleteFunc(startfiles.Named(strings.Join(inv.Hardening, " ")), func(at string) bool { return files.Exists(at) || !coming.has(at) })
	if len(missing) == 0 || !inv.Options.Seated || inv.Cold {
		return nil
	}
	return []workerapi.Finding{{
		Check: check, Host: host, Verdict: workerapi.NoGo, InPoints: true, Live: true, Code: errs.Unprepared,
		Detail: fmt.Sprintf("the sandbox of %s needs %s, which this host lacks", inv.Unit, some(missing)), Mend: "run `drover prepare " + host + "`",
	}}
}

func (c *comingFiles) add(o Offer, v verdict) {
	c.present.Add(string(o.Path))
	if v.outcome != take || v.mode != add {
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
