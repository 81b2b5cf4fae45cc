package script

import (
	"slices"
	"strings"
)

// newer replaces the spellings of the releases by those of the help.
var newer = strings.NewReplacer(
	"\nhost\nrm\n", "\nrm\nhost/",
	"\ncluster\nremove\n", "\nrm\ncoordinator/",
	"\nnetwork\nrm\n", "\nrm\nnetwork/",
	"\ngroup\nrm\n", "\nrm\ngroup/",
	"\noperator\nremove\n", "\nrm\noperator/",
	"\nlabel\nworkload\n", "\nlabel\nservice\n",
	"\n--mode\nauto", "\n--fallback\ncold",
)

// Respelled returns the same command as the help spells it.
func Respelled(args []string) []string {
	return strings.Split(newer.Replace("\n"+strings.Join(args, "\n")), "\n")[1:]
}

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
