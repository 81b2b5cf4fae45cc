package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageRemove = page{
	use:   "rm WORKLOAD",
	short: "remove an exited workload, or a leftover copy",
	long: `Removes an exited workload with its output and restore points. A lost workload that has points needs --force, because they may be its only copy. --force also stops a running workload first, and removes its fenced copies. To forget an adopted service and leave it running, use drover release.

An adopted unit can be started again on the host that owned the workload. Hosts that it has left cannot start it until drover rearm.

Volume files remain on every host where the tree ended, unless a move has taken them elsewhere. The command lists those directories, and any host that did not answer.

--host removes only the leftovers on a host that does not own the workload: a fenced copy, or the remains of an ended tree. The files of a copy that a move has left go too; those of a tree that a recovery has replaced stay. --force is required if that copy may be the last. --host with --force also deletes the files, unless they were on the host before the workload. If the host has nothing but restore points that belong to no workload, it deletes those.`,
	example: `drover rm web
drover rm web --host alpha`,
	exits: exits{
		errs.NotFound: "there is no such workload or host, or the host has no copy",
		errs.Conflict: "the workload is moving, or it runs, has a fenced copy, or may exist only as restore points (use --force)",
	},
}

func (a *app) cmdRemove() *cobra.Command {
	var o api.RemoveOptions
	cmd := a.command(pageRemove, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		stays, err := c.Remove(ctx, name, o)
		if err != nil {
			return err
		}
		of := name
		if o.Host != "" {
			of += " from " + o.Host
		}
		return a.Show(render.Removed{Confirmation: render.Confirmation{Done: "removed", Name: of}, Removal: stays, Workload: name})
	}))
	cmd.Flags().StringVar(&o.Host, "host", "", "remove only the copy on this host, which must not be the owner")
	cmd.Flags().BoolVar(&o.Force, "force", false, "stop the workload and its fenced copies first, and delete what may be the only copy")
	return cmd
}
