package main

import (
	"github.com/spf13/cobra"

	"drover/internal/errs"
)

var pageHelp = page{
	use: "help [COMMAND] [COMMAND]", short: "show the help of a command", local: true,
	long:    `Prints a command's description, flags, examples and exit codes, like COMMAND --help.`,
	example: `drover help migrate`,
}

func (a *app) cmdHelp() *cobra.Command {
	return a.command(pageHelp, func(cmd *cobra.Command, args []string) error {
		found, rest, err := cmd.Root().Find(args)
		if err != nil || len(rest) > 0 {
			return errs.New(errs.Invalid, "help: there is no command %q", args[len(args)-1]).WithNext("drover help lists them")
		}
		writeHelp(a.out, found)
		return nil
	})
}
