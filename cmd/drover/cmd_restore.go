package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/internal/errs"
	"drover/internal/migration"
)

var pageRestore = page{
	use:   "restore NAME",
	short: "bring a workload back to a checkpoint",
	long: `Brings a workload back from a directory that drover checkpoint wrote, on the host that holds it. A workload of that name must not be alive anywhere. The image is checked against its digests first: a torn or foreign one is refused, and so is one that another user than root has written, or may write. If the restore is refused, the workload belongs to the host that it belonged to before.

The files of its volumes, and its output, are again what they were at the checkpoint. Nothing that was written later is lost: what is in their directories now is set aside first, and the command says where; drover show host/NAME lists it. It is yours to look at and to remove. What was set aside of the output goes with drover rm. If the restore fails, all is put back. A volume that another workload uses too is refused. Volumes marked :shared stay as they are, and so do the files of an adopted tree that are in no volume, and all files if the checkpoint is of a release that copied none.

The directory stays, and can be restored from again, also on another host: copy it there with all attributes, as rsync -aHAX --numeric-ids does.

--final-state says what the tree is left as: running (the default) or stopped, so that somebody can look at it before drover continue.`,
	example: `drover restore web --host alpha --dir /var/tmp/web-1
drover restore web --host alpha --dir /var/tmp/web-1 --final-state stopped`,
	exits: exits{
		errs.NotFound: "there is no such host or directory",
		errs.Conflict: "a workload of that name is alive, or another one uses its volume",
		errs.Refused:  "the image is torn or foreign, or not root's alone to write, or the host cannot take it",
	},
}

func (a *app) cmdRestore() *cobra.Command {
	var host, dir string
	var final finalState
	cmd := a.command(pageRestore, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		dir = withoutSlash(dir)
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
			a.say("note: %s", note)
		}
		return a.show(workloadView(w))
	})
	cmd.Flags().StringVar(&host, "host", "", "host that holds the directory; required")
	cmd.Flags().StringVar(&dir, "dir", "", "directory on that host; required")
	cmd.Flags().Var(&final, "final-state", "running or stopped (default running)")
	return cmd
}
