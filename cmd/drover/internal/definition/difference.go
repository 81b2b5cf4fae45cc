package definition

import (
	"maps"
	"slices"
	"strings"

	"drover/internal/model/workload"
)

// The kinds of change.
const (
	Added   = "added"
	Removed = "removed"
	Changed = "changed"
)

// Change is one difference between what a cluster has and what it is to have. A variable's change has no values.
type Change struct {
	Kind string `json:"kind"`
	Key  string `json:"key"` // of the format, or "env NAME", "label NAME" or "volume"
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// Aligned returns want, spelled as have wherever both mean the same: the order of variables and volumes, and the suffix
// of a unit. Otherwise such a spelling would cost a restart.
func Aligned(want, have workload.Spec) workload.Spec {
	if maps.Equal(byKey(want.Env), byKey(have.Env)) {
		want.Env = have.Env
	}
	if len(volumeChanges(have, want)) == 0 {
		want.Volumes = have.Named()
	}
	if bareUnit(want.Find) == bareUnit(have.Find) {
		want.Find = have.Find
	}
	return want.Addressed(have)
}

func bareUnit(f workload.Find) workload.Find {
	f.Unit = strings.TrimSuffix(f.Unit, ".service")
	return f
}

// Differences returns what changes from one spec to another, apart from what hosts have found or looked up.
func Differences(have, want workload.Spec) []Change {
	changes := slices.Concat(compare("", specSettings(have), specSettings(want)), volumeChanges(have, want))
	for _, c := range compare("env ", variableSettings(have.Env), variableSettings(want.Env)) {
		changes = append(changes, Change{Kind: c.Kind, Key: c.Key})
	}
	return changes
}

func variableSettings(env []string) (s settings) {
	for _, v := range LastOfEach(env) {
		s = append(s, setting{KeyOf(v), v})
	}
	return s
}

func volumeChanges(have, want workload.Spec) (changes []Change) {
	had, wanted := volumeTexts(have), volumeTexts(want)
	for _, v := range without(had, wanted) {
		changes = append(changes, Change{Kind: Removed, Key: "volume", From: v})
	}
	for _, v := range without(wanted, had) {
		changes = append(changes, Change{Kind: Added, Key: "volume", To: v})
	}
	return changes
}

func without(all, others []string) []string {
	drop := map[string]bool{}
	for _, v := range others {
		drop[v] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return drop[v] })
}

// compare returns the changes between two lists of settings, with a prefix before each key.
func compare(prefix string, have, want settings) (changes []Change) {
	had := make(map[string]string, len(have))
	for _, s := range have {
		had[s.key] = s.value
	}
	for _, s := range want {
		if was, ok := had[s.key]; !ok {
			changes = append(changes, Change{Kind: Added, Key: prefix + s.key, To: s.value})
		} else if was != s.value {
			changes = append(changes, Change{Kind: Changed, Key: prefix + s.key, From: was, To: s.value})
		}
		delete(had, s.key)
	}
	for _, s := range have {
		if _, gone := had[s.key]; gone {
			changes = append(changes, Change{Kind: Removed, Key: prefix + s.key, From: s.value})
		}
	}
	return changes
}
