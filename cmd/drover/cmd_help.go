package main

import (
	"github.com/spf13/cobra"

	"drover/internal/errs"
)

var pageHelp = page{
	use: "help [COMMAND] [COMMAND]", short: "show the help of a command", local: true,
	long: `Prints a command's help, like COMMAND --help. --verbose adds what only experts need. drover help all lists every command.`,
	example: `drover help migrate
drover help migrate --verbose
drover help all`,
}

func (a *app) cmdHelp() *cobra.Command {
	cmd := a.command(pageHelp, func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 && args[0] == "all" {
			writeAll(a.out, cmd.Root())
			return nil
		}
		found, rest, err := cmd.Root().Find(args)
		if err != nil || len(rest) > 0 {
			return errs.New(errs.Invalid, "help: there is no command %q", args[len(args)-1]).WithNext("drover help all lists them")
		}
		writeHelp(a.out, found, a.verbose)
		return nil
	})
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) (topics []string, _ cobra.ShellCompDirective) {
		if len(args) == 0 {
			topics = []string{"all"}
		}
		if found, rest, err := cmd.Root().Find(args); err == nil && len(rest) == 0 {
			for _, c := range found.Commands() {
				if c.IsAvailableCommand() {
					topics = append(topics, c.Name())
				}
			}
		}
		return topics, cobra.ShellCompDirectiveNoFileComp
	}
	return cmd
}
