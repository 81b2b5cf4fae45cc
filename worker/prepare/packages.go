package prepare

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/host/packages"
)

// wish is a package to install or to upgrade.
type wish struct {
	workerapi.HostPackage      // as the other host has it; an earlier release tells only the name
	isNeeded              bool // by a workload; else the other host merely has it
}

// topmost returns the packages that none of the others depends on. apt chooses the rest, whose names may differ on
// another release. needed has a file of each.
func topmost(d packages.Database, needed map[string]string) (all []workerapi.NeededPackage) {
	left := maps.Clone(needed)
	for _, name := range slices.Sorted(maps.Keys(needed)) {
		if _, has := left[name]; !has {
			continue
		}
		reached := []string{name}
		for i := 0; i < len(reached); i++ {
			reached = appendNew(reached, d.Packages[reached[i]].Depends...)
		}
		for _, other := range reached[1:] {
			delete(left, other)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(left)) {
		all = append(all, workerapi.NeededPackage{Name: name, For: left[name]})
	}
	return all
}

// lacks reports whether this host needs a package.
func lacks(d packages.Database, p workerapi.NeededPackage) bool {
	if has, known := d.Packages[p.Name]; known {
		return !has.Installed
	}
	return !exists(p.For) || len(d.Packages) > 0 && below(p.For, "/etc") // a removed package leaves its files there
}

// exists is false for the empty file on which drover mounts a program that has come with a workload.
func exists(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && (info.Mode() != 0 || info.Size() > 0)
}

// addPackages plans the packages that the workloads need, and then all others that their hosts have chosen.
func (p *plan) addPackages(d packages.Database, withApt bool, sources []source, h *history) {
	for _, s := range sources {
		there := map[string]workerapi.HostPackage{}
		for _, one := range s.Packages {
			there[one.Name] = one
		}
		for _, n := range s.needs {
			p.addNeededPackages(d, withApt, n, there)
		}
	}
	for _, s := range sources {
		for _, want := range s.Packages {
			if want.Chosen && withApt {
				p.addChosenPackage(d, s, want, h)
			}
		}
		if !withApt && len(s.Packages) > 0 {
			p.notes = append(p.notes, fmt.Sprintf("there is no apt, so only the packages that the services are known to need are listed, and not all of %s", s.Host))
		}
	}
	for i, s := range p.steps {
		if here := d.Packages[s.Name]; s.Kind == workerapi.MissingPackage && here.Held && !slices.Contains(h.Held, s.Name) {
			p.steps[i].ByHand = "it is on hold here: run `apt-mark unhold " + s.Name + "`"
		}
	}
}

func (p *plan) addNeededPackages(d packages.Database, withApt bool, n workerapi.Needs, there map[string]workerapi.HostPackage) {
	add := func(m workerapi.Missing, w wish) {
		switch {
		case w.Name == "":
			m.Detail, m.ByHand = "its package is not known", "install what has these files, and leave its services disabled"
		case !withApt:
			m.ByHand, m.Blocks = "there is no apt: make the listed users first, then install these, and leave their services disabled", true
		}
		p.add(n, m)
		p.wish(w)
	}
	for _, want := range n.Packages {
		isGuess := want.ModuleOf != ""
		if !lacks(d, want) || isGuess && !withApt {
			continue
		}
		w := wish{HostPackage: there[want.Name], isNeeded: !isGuess}
		w.Name = want.Name
		m := workerapi.Missing{Kind: workerapi.MissingPackage, Name: cmp.Or(want.Name, want.For), Detail: "for " + cmp.Or(want.For, want.ModuleOf, n.Workload)}
		add(m, w)
	}
	for _, older := range packages.Older(d, n.Versions) {
		w := wish{HostPackage: there[older.Name], isNeeded: true}
		w.Name, w.Version = older.Name, older.There
		add(workerapi.Missing{Kind: workerapi.MissingPackage, Name: older.Name, Detail: versionsDetail(older.There, n.Host, older.Here)}, w)
	}
}

func versionsDetail(there, host, here string) string {
	if here == "" || here == there { // the latter if its installation has not ended
		return there + " on " + host
	}
	return fmt.Sprintf("%s on %s, %s here", there, host, here)
}

func (p *plan) addChosenPackage(d packages.Database, s source, want workerapi.HostPackage, h *history) {
	here := d.Packages[want.Name]
	isGood := here.Installed && packages.CompareVersions(here.Version, want.Version) >= 0
	if !isGood {
		p.addOther(workerapi.Missing{Kind: workerapi.MissingPackage, Name: want.Name, Detail: versionsDetail(want.Version, s.Host, here.Version)})
		p.wish(wish{HostPackage: want})
	}
	// A hold would keep the patches from a package that the host's own services use.
	mayHold := isGood && (!s.isShared || slices.Contains(h.Installed, want.Name)) || here.Installed && slices.Contains(h.Held, want.Name)
	if want.Held && !here.Held && mayHold {
		p.addOther(workerapi.Missing{Kind: workerapi.MissingHold, Name: want.Name, Detail: "is on hold on " + s.Host}, "apt-mark", "hold", want.Name)
	}
}

// wish notes a package, in the latest version that any host has.
func (p *plan) wish(w wish) {
	if p.wishes == nil {
		p.wishes = map[string]wish{}
	}
	earlier := p.wishes[w.Name]
	w.isNeeded = w.isNeeded || earlier.isNeeded
	if earlier.Version != "" && packages.CompareVersions(earlier.Version, w.Version) > 0 {
		w.HostPackage = earlier.HostPackage
	}
	p.wishes[w.Name] = w
}

// doableWishes returns the packages that apt is to try, the needed ones first.
func (p *plan) doableWishes() (all []wish) {
	for _, s := range p.doable(workerapi.MissingPackage) {
		all = append(all, p.wishes[s.Name])
	}
	return all
}

// markUnavailable leaves the needed packages that apt cannot get to a person. For the others, a note is enough. why has the
// reasons of the last attempt. Only those of a fresh one count for a needed package, because its source may be there by now.
func (p *plan) markUnavailable(why map[string]string, isFresh bool) {
	var passedOver []string
	var steps []step
	for _, s := range p.steps {
		reason := why[s.Name]
		switch {
		case s.Kind != workerapi.MissingPackage:
		case p.wishes[s.Name].isNeeded || s.Blocks || p.wishes[s.Name].Name == "":
			if isFresh && reason != "" {
				s.ByHand = reason
			}
		case reason != "" || s.ByHand != "":
			passedOver = append(passedOver, s.Name)
			continue
		}
		steps = append(steps, s)
	}
	p.steps = steps
	if len(passedOver) > 0 {
		p.notes = append(p.notes, "apt cannot get these in a version that is not older, and no service is known to need them: "+strings.Join(passedOver, ", "))
	}
}

// offer is what apt has of one package.
type offer struct {
	candidate string
	versions  []string // the latest first, without those that a pin forbids
}

// parsePolicy reads the output of apt-cache policy.
func parsePolicy(policy string) map[string]offer {
	all := map[string]offer{}
	var name string
	for line := range strings.Lines(policy) {
		words := strings.Fields(strings.Replace(line, "***", "", 1))
		o := all[name]
		switch {
		case len(words) == 1 && !strings.HasPrefix(line, " "):
			name = strings.TrimSuffix(words[0], ":")
			continue
		case len(words) != 2:
		case words[0] == "Candidate:" && words[1] != "(none)":
			o.candidate = words[1]
		case !strings.HasSuffix(words[0], ":") && strings.Trim(words[1], "0123456789") == "": // a version and its priority
			o.versions = append(o.versions, words[0])
		}
		all[name] = o
	}
	return all
}

// choose returns the argument by which apt-get installs a version that is not older than a wish, or else what to do.
func (o offer) choose(w wish) (argument, advice string) {
	isGood := func(version string) bool { return w.Version == "" || packages.CompareVersions(version, w.Version) >= 0 }
	switch {
	case w.Held && slices.Contains(o.versions, w.Version):
		return w.Name + "=" + w.Version, ""
	case o.candidate == "":
		return "", "apt does not find it: add its source to /etc/apt/sources.list.d and see that `apt-get update` works, or install it by hand"
	case isGood(o.candidate):
		return w.Name, ""
	}
	for _, version := range slices.Backward(o.versions) {
		if isGood(version) {
			return w.Name + "=" + version, ""
		}
	}
	return "", fmt.Sprintf("apt has only %s, which is older than %s: add the source of that version, or install it by hand", o.candidate, w.Version)
}
