package script

import (
	"slices"
)

// members has the workloads of each name for a set. shop is the compose project.
var members = map[string][]string{"set/web": {"web", "store"}, "set/shop": {"box"}, "shop": {"box"}}

// WithMembers returns a command in which a set's name is replaced by those of its members. A recovery of one member is
// that of its set.
func WithMembers(args []string) (all []string) {
	for _, arg := range args {
		if args[0] == "recover" && !slices.Contains(args, "--alone") && slices.Contains(members["set/web"], arg) {
			arg = "set/web"
		}
		if names, isSet := members[arg]; isSet {
			all = append(all, names...)
		} else {
			all = append(all, arg)
		}
	}
	return all
}
