package main

import (
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/text"
)

var pageCheckpoint = page{
	use:   "checkpoint SERVICE",
	short: "save a service's memory and files to a directory on its host",
	long: `Saves the service's memory and files to a directory on its host, for use with drover restore. The checkpoint contains every secret that the service has in memory.

The directory is created with mode 0700. An existing one must be empty, owned by root and writable only by root. It must not be a symbolic link or lie in one of the service's volumes.

Volumes and output are copied while the service runs, and their last changes while it is paused. The disk needs room for all of them. :shared volumes and files outside volumes are not copied, so later writes to them may be inconsistent with a restored service.

--final-state leaves the service running, stopped or dead. If it keeps running, any connection that it uses or closes afterwards is lost to a restored service.`,
	example: `drover checkpoint web --dir /var/tmp/web-1
drover checkpoint web --dir /var/tmp/web-2 --final-state dead`,
	exits: exits{
		errs.NotFound: "there is no such service",
		errs.Conflict: "the service has exited or is moving",
		errs.Refused:  "the service cannot be dumped, or the directory is not empty, is writable by others, lacks room or is in a volume",
	},
}

func (a *app) cmdCheckpoint() *cobra.Command {
	var dir string
	var final finalState
	cmd := a.command(pageCheckpoint, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		dir = definition.Directory(dir)
		if err := imageDir(cmd, dir); err != nil {
			return err
		}
		return final.resolve(migration.OpSnapshotDump)
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		report, err := c.Checkpoint(ctx, name, dir, migration.FinalState(final))
		if err != nil {
			return text.SnapshotError(err)
		}
		if report.Warning != "" {
			a.Say("warning: %s", render.OneLine(report.Warning))
		}
		return a.Show(render.Checkpoint(report))
	})
	cmd.Flags().StringVar(&dir, "dir", "", "directory on the service's host; required")
	cmd.Flags().Var(&final, "final-state", "running, stopped or dead (default running)")
	return cmd
}

func imageDir(cmd *cobra.Command, dir string) error {
	switch {
	case dir == "":
		return badUse(cmd, "--dir is missing")
	case !filepath.IsAbs(dir) || filepath.Clean(dir) != dir:
		return badUse(cmd, "--dir %q is not a clean absolute path", dir)
	}
	return nil
}

// finalState is a flag's value.
type finalState migration.FinalState

func (f *finalState) Set(s string) error { *f = finalState(s); return nil }
func (f *finalState) String() string     { return string(*f) }
func (f *finalState) Type() string       { return "state" }

// resolve applies the default, and refuses a final state that the operation does not support.
func (f *finalState) resolve(op migration.Operation) error {
	state, err := migration.FinalState(*f).Resolve(op)
	if err == nil {
		*f = finalState(state)
	}
	return err
}
