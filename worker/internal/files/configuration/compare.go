package configuration

import (
	"maps"
	"slices"

	workerapi "drover/worker/api"
)

// Difference is a path at which two hosts differ.
type Difference struct {
	Path string
	// Source and Target are nil where the host has no such file.
	Source, Target *workerapi.ConfigurationFile
}

// Compare returns the differences between two hosts' files, by their paths. Those in which the hosts only have other
// versions of a package are in upgraded.
func Compare(source, target []workerapi.ConfigurationFile) (changed, upgraded []Difference) {
	all := map[string]Difference{}
	for _, f := range source {
		all[f.Path] = Difference{Path: f.Path, Source: &f}
	}
	for _, f := range target {
		all[f.Path] = Difference{f.Path, all[f.Path].Source, &f}
	}
	for _, path := range slices.Sorted(maps.Keys(all)) {
		switch d := all[path]; {
		case sumOf(d.Source) == sumOf(d.Target):
		case isLocal(d.Source) || isLocal(d.Target):
			changed = append(changed, d)
		default:
			upgraded = append(upgraded, d)
		}
	}
	return changed, upgraded
}

func sumOf(f *workerapi.ConfigurationFile) string {
	if f == nil {
		return ""
	}
	return f.Sum
}

func isLocal(f *workerapi.ConfigurationFile) bool { return f != nil && !f.Shipped }

// OnlyOnSource reports whether somebody has made these changes on the source alone. A link on the target does not
// count, because packages enable their default sites with links.
func OnlyOnSource(changed []Difference) bool {
	onSource := func(d Difference) bool { return isLocal(d.Source) }
	onTarget := func(d Difference) bool { return isLocal(d.Target) && !d.Target.Link }
	return slices.ContainsFunc(changed, onSource) && !slices.ContainsFunc(changed, onTarget)
}

// Describe returns the path, and which host has the file if only one does.
func (d Difference) Describe(source, target string) string {
	switch {
	case sumOf(d.Target) == "":
		return d.Path + " (only on " + source + ")"
	case sumOf(d.Source) == "":
		return d.Path + " (only on " + target + ")"
	}
	return d.Path
}
