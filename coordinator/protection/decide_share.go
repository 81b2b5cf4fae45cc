package protection

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/protocol"
)

// Share decides how a set gets one protection. p is what one member is to get, and members has the present protection of
// each other living one, or nil. with completes p.With. apart lists the members that need the same settings on their own,
// because output is held, or because too many would have to stand still at once. level is the cluster's.
func Share(p api.Protection, members map[string]*api.Protection, level int) (with, apart []string) {
	limit := api.MaxWith
	if level < protocol.Current {
		limit = api.PreviousMaxWith
	}
	with = slices.Clone(p.With)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch own := members[name]; {
		case p.HoldOutput || own != nil && own.HoldOutput || len(members) > limit:
			apart = append(apart, name)
		case !slices.Contains(with, name):
			with = append(with, name)
		}
	}
	return with, apart
}
