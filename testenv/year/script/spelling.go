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

// WithMembers returns a command in which the set's name is replaced by those of its members.
func WithMembers(args []string) []string {
	i := slices.Index(args, "set/web")
	if i < 0 {
		return args
	}
	return slices.Concat(args[:i], []string{"web", "store"}, args[i+1:])
}
