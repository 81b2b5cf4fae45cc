package services

import (
	"cmp"
	"path"
	"slices"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// decided returns a host's items. The worker applies the decisions about files, and this those about the other kinds.
func decided(all []workerapi.LocalItem, d workerapi.LocalDecisions) []api.LocalItem {
	items := make([]api.LocalItem, len(all))
	for i, item := range all {
		if _, stays := slices.BinarySearch(d.Stay, item.Name); stays && item.Kind != workerapi.LocalFile && counts(item) {
			item.Fate = workerapi.Left
		}
		items[i].LocalItem = item
	}
	return items
}

// counts reports whether a host may not be removed with the only copy of an item. A fate of a later release counts.
func counts(item workerapi.LocalItem) bool {
	return item.Fate != workerapi.Identity && item.Fate != workerapi.Left && item.Fate != workerapi.Outdated
}

// queriesFor returns what to ask another host about the items that are not yet known to exist elsewhere. It needs that
// host's own list, and the files at these paths, because the host may divide its files into other items.
func queriesFor(items []api.LocalItem) (queries []workerapi.LocalQuery) {
	var files workerapi.LocalQuery
	for _, item := range items {
		if !counts(item.LocalItem) || item.Elsewhere != "" {
			continue
		}
		queries = []workerapi.LocalQuery{{}}
		if item.Kind == workerapi.LocalFile {
			files.Paths = append(files.Paths, item.Name)
			files.Except = append(files.Except, item.Except...)
		}
	}
	if len(files.Paths) > 0 {
		queries = append(queries, files)
	}
	return queries
}

type itemKey struct {
	kind workerapi.LocalKind
	name string
}

// noteCopies sets Elsewhere of the items that another host has too. A copy that is left or outdated there is none: nothing
// would keep that host from being removed next.
func noteCopies(items []api.LocalItem, host string, has []api.LocalItem) {
	copies := map[itemKey][]workerapi.LocalItem{}
	isGivenUp := map[itemKey]bool{}
	for _, other := range has {
		key := itemKey{other.Kind, other.Name}
		copies[key] = append(copies[key], other.LocalItem)
		if other.Fate == workerapi.Left || other.Fate == workerapi.Outdated {
			isGivenUp[key] = true
		}
	}
	for i, item := range items {
		key := itemKey{item.Kind, item.Name}
		if item.Elsewhere != "" || isAtOrBelow(key, isGivenUp) {
			continue
		}
		if slices.ContainsFunc(copies[key], func(other workerapi.LocalItem) bool { return covers(other, item.LocalItem) }) {
			items[i].Elsewhere = host
		}
	}
}

// isAtOrBelow reports whether a set has an item, or a directory above it.
func isAtOrBelow(key itemKey, set map[itemKey]bool) bool {
	for !set[key] {
		if !path.IsAbs(key.name) || key.name == "/" {
			return false
		}
		key.name = path.Dir(key.name)
	}
	return true
}

// covers reports whether other, which has the same kind and name, is the same as item or comes from it.
func covers(other, item workerapi.LocalItem) bool {
	switch {
	case item.Kind == workerapi.LocalPackage: // It has no data of the host, and the doctor refuses an older version.
		return true
	case item.Kind != workerapi.LocalFile:
	case item.Sum == "": // its content is not known
		return false
	case item.Files == 0 && other.Sum != "": // it has only directories, such as those around volumes that have left
		return true
	case other.Files == 0 && item.Files > 0: // A host also remembers the sums of what has left it.
		return false
	}
	return other.Sum == item.Sum || slices.Contains(other.Earlier, item.Sum)
}

// conclude says of each item what the host's removal would mean for it, and sorts the most urgent to the front. running
// are the workloads that a drain would take from the host.
func conclude(host string, items []api.LocalItem, running []string) api.Local {
	out := api.Local{Host: host, Items: items}
	for i := range items {
		item := &items[i]
		item.OnlyHere = counts(item.LocalItem) && item.Elsewhere == ""
		item.NeedsDecision = item.Fate == workerapi.Undecided || item.OnlyHere && !isCarried(item.LocalItem, running)
		if item.OnlyHere {
			out.OnlyHere.Add(*item)
		}
		if item.NeedsDecision {
			out.NeedsDecision.Add(*item)
		}
		if item.Fate == workerapi.Left {
			out.Left.Add(*item)
		}
	}
	slices.SortFunc(items, func(a, b api.LocalItem) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return out
}

// isCarried reports whether one of the running workloads would take an item along.
func isCarried(item workerapi.LocalItem, running []string) bool {
	switch item.Fate {
	case workerapi.Unclaimed:
		return len(running) > 0
	case workerapi.Follows:
		return slices.ContainsFunc(item.Services, func(name string) bool { return slices.Contains(running, name) })
	}
	return false
}

func urgency(item api.LocalItem) int {
	switch {
	case item.NeedsDecision:
		return 2
	case item.OnlyHere:
		return 1
	}
	return 0
}
