package main

import "strings"

// beforeFourth replaces today's commands by those of the releases before 0.4.0.
var beforeFourth = strings.NewReplacer(
	"rm operator/", "operator remove ",
	"rm host/", "host rm ",
	"rm coordinator/", "cluster remove ",
	"label service", "label workload",
	"show service/", "show workload/",
	"list moves", "migrations",
	"list points", "points",
)

// spelled returns commands as the release spells them.
func (k *keeper) spelled(commands string) string {
	if k.fourth() {
		return commands
	}
	return beforeFourth.Replace(commands)
}

// words returns the arguments of a command as the release spells it.
func (k *keeper) words(command string) []string { return strings.Fields(k.spelled(command)) }
