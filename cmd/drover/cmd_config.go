package main

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/errs"
)

var pageConfigSample = page{
	use:   "sample KIND",
	short: "print a commented configuration file with every key",
	long:  `Prints the sample configuration of a worker, a coordinator or a client: every key with its meaning and its default.`,
	example: `drover config sample worker > /etc/drover/worker.yaml
drover config sample client`,
	local: true,
}

var pageConfigCheck = page{
	use:   "check FILE",
	short: "check a configuration file",
	long: `Loads a configuration file and lists every problem with its line. DROVER_ environment variables override the file as usual, and are checked too.

The kind of configuration comes from --kind or from the file name: worker.yaml, coordinator.yaml or client.yaml.`,
	example: `drover config check /etc/drover/worker.yaml
drover config check new.yaml --kind coordinator`,
	exits: exits{errs.NotFound: "there is no such file"},
	local: true,
}

func (a *app) cmdConfigCheck() *cobra.Command {
	var kind string
	cmd := a.command(pageConfigCheck, nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if kind == "" {
			kind = strings.TrimSuffix(filepath.Base(args[0]), filepath.Ext(args[0]))
		}
		var err error
		switch kind {
		case "worker":
			_, err = configs.LoadWorker(args[0], nil)
		case "coordinator":
			_, err = configs.LoadCoordinator(args[0], nil)
		case "client":
			_, err = configs.LoadClient(args[0], nil)
		default:
			return badUse(cmd, "%q is neither worker, coordinator nor client: say with --kind whose configuration it is", kind)
		}
		if err != nil {
			return err
		}
		return a.Show(render.Confirmation{Done: "nothing is wrong with", Name: args[0]})
	}
	cmd.Flags().StringVar(&kind, "kind", "", "worker, coordinator or client (default: from the file name)")
	return cmd
}

func (a *app) cmdConfig() *cobra.Command {
	family := &cobra.Command{Use: "config", Short: "print or check configuration files"}
	cmd := a.command(pageConfigSample, func(_ *cobra.Command, args []string) error {
		text, err := configs.Sample(args[0])
		if err != nil {
			return err
		}
		_, err = a.out.Write(text)
		return err
	})
	cmd.ValidArgs = configs.Kinds
	family.AddCommand(cmd, a.cmdConfigCheck())
	return family
}
