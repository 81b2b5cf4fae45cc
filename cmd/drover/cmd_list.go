package main

import (
	"strings"

	"github.com/spf13/cobra"

	"drover/internal/errs"
)

var pageList = page{
	use: "list [KIND]", also: []string{"ls", "ps"},
	short: "list services, hosts, moves, plans, restore points and more",
	long:  `Lists the objects of one kind. Without KIND it lists the services, and the flags below apply. drover help list KIND describes each list and its flags.`,
	example: `drover list
drover list hosts
drover list moves`,
}

func (a *app) cmdList() *cobra.Command {
	cmd := a.cmdWorkloads(pageList)
	cmd.AddCommand(a.cmdWorkloads(pageWorkloads), a.cmdHosts(), a.cmdMigrations(), a.cmdPlans(), a.cmdMaintenances(), a.cmdOperations(),
		a.cmdGroups(), a.cmdNetworks(), a.cmdOperators(), a.cmdDrills(), a.cmdListPoints())
	for _, c := range cmd.Commands() {
		c.Aliases = append(c.Aliases, strings.TrimSuffix(c.Name(), "s"))
	}
	cmd.AddCommand(a.cmdListLocal())
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		err := errs.New(errs.Invalid, "list: there is no list of %q", args[0])
		if near := similar(cmd, args[0]); len(near) > 0 {
			return err.WithNext("did you mean %s?", strings.Join(near, " or "))
		}
		return err.WithNext("drover list --help names the lists; drover show NAME shows one object")
	}
	return cmd
}
