package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// spelling is something that a release has offered, and what has replaced it. Both keep working.
type spelling struct{ older, now string }

// olderSpellings lists the commands and flags that have left the ordinary help.
var olderSpellings = []spelling{
	{"workloads", "list"},
	{"hosts", "list hosts"},
	{"migrations", "list moves"},
	{"plans", "list plans"},
	{"maintenance list", "list maintenances"},
	{"groups", "list groups"},
	{"networks", "list networks"},
	{"operator list", "list operators"},
	{"drills", "list drills"},
	{"points [SERVICE]", "list points [SERVICE]"},
	{"plan show", "show plan/NAME"},
	{"maintenance show", "show maintenance/NAME"},
	{"plan watch", "watch plan/NAME"},
	{"maintenance watch", "watch maintenance/NAME"},
	{"host rm", "rm host/NAME"},
	{"cluster remove", "rm coordinator/NAME"},
	{"network rm", "rm network/NAME"},
	{"group rm", "rm group/NAME"},
	{"operator remove", "rm operator/NAME"},
	{"label workload", "label service"},
	{"workload/NAME, migration/ID", "service/NAME, move/ID"},
	{"--mode auto", "--fallback cold"},
	{"--deadline of drain and return", "--start-within"},
	{"--source-is-dead --vouch HOST", "--off HOST, if the host is off"},
	{"--target-is-dead --vouch HOST", "--off HOST, if the host is off"},
}

// successor returns what has replaced a command, without "drover", or "" if the command is current.
func successor(cmd *cobra.Command) string {
	path := strings.TrimPrefix(cmd.CommandPath(), "drover ")
	if i := slices.IndexFunc(olderSpellings, func(s spelling) bool { return s.older == path }); i >= 0 {
		return olderSpellings[i].now
	}
	return ""
}

// formerly gives a command its older name, and hides it from lists and completion. olderSpellings must have it.
func formerly(name string, cmd *cobra.Command, aliases ...string) *cobra.Command {
	cmd.Use = name + strings.TrimPrefix(cmd.Use, cmd.Name())
	cmd.Hidden, cmd.Aliases = true, aliases
	return cmd
}

// olderKey marks a flag that is an older name of another one.
const olderKey = "older"

// addOlderFlag adds the older name of a flag. Only the verbose help shows it.
func addOlderFlag(flags *pflag.FlagSet, older, now string) {
	f := *flags.Lookup(now)
	f.Name, f.Usage, f.Hidden, f.Annotations = older, "older name of --"+now, true, map[string][]string{olderKey: nil}
	flags.AddFlag(&f)
}
