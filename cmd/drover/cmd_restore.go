package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

var pageRestore = page{
	use:   "restore NAME",
	short: "restore a service from a checkpoint directory",
	long: `Restores a service from a directory written by drover checkpoint. No service of that name may be alive. The checkpoint is refused if it fails its digests, is foreign, or is owned or writable by a user other than root. A refused restore leaves the service's owner unchanged.

Volumes and output return to their state at the checkpoint. Their current contents are set aside first, and put back if the restore fails. drover show host/NAME lists the set-aside directories; remove them when you no longer need them. drover rm removes set-aside output. Once the service runs, ctrl-C no longer undoes the restore.

A volume that another service uses is refused. :shared volumes and files outside volumes are not restored, and a checkpoint of format 1 contains no files.

The checkpoint can be used again. To restore it on another host, copy it with rsync -aHAX --numeric-ids.

--final-state stopped lets you inspect the service before drover continue.`,
	example: `drover restore web --host alpha --dir /var/tmp/web-1
drover restore web --host alpha --dir /var/tmp/web-1 --final-state stopped`,
	exits: exits{
		errs.NotFound: "there is no such host or directory",
		errs.Conflict: "a service of that name is alive, or another one uses its volume",
		errs.Refused:  "the checkpoint is damaged, foreign or writable by others, or the host cannot run it",
	},
}

func (a *app) cmdRestore() *cobra.Command {
	var host, dir string
	var final finalState
	cmd := a.command(pageRestore, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		dir = definition.Directory(dir)
		if err := imageDir(cmd, dir); err != nil {
			return err
		}
		if host == "" {
			return badUse(cmd, "--host is missing")
		}
		return final.resolve(migration.OpRestore)
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		w, err := c.Restore(ctx, name, host, dir, migration.FinalState(final))
		if err != nil {
			return err
		}
		for _, note := range w.Status.Notes {
			a.Say("note: %s", note)
		}
		return a.Show(render.Workload(w))
	})
	cmd.Flags().StringVar(&host, "host", "", "host that holds the directory; required")
	cmd.Flags().StringVar(&dir, "dir", "", "directory on that host; required")
	cmd.Flags().Var(&final, "final-state", "running or stopped (default running)")
	return cmd
}
