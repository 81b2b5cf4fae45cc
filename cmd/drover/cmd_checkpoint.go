package main

import (
	"context"
	"path/filepath"

	"github.com/spf13/cobra"

	"drover/internal/errs"
	"drover/internal/migration"
)

var pageCheckpoint = page{
	use:   "checkpoint WORKLOAD",
	short: "write a workload's memory and files into a directory on its host",
	long: `Writes the tree, with its memory and its files, into a directory on the host where it runs, so that drover restore can bring it back to this instant later. The directory is made, mode 0700; one that exists must be empty, belong to root and be writable by nobody else, and no link. It may not lie in a volume of the workload. It holds all that the tree had in memory, secrets too.

The files are those of its volumes and its output. They are copied while the tree runs; what has changed meanwhile is copied while it stands still. The directory's disk must have room for all of them. Not copied are volumes marked :shared and files of an adopted tree that are in no volume: what is written there after the checkpoint may not agree with a tree that is restored later.

--final-state says what the tree is left as: running (the default), stopped, or dead. Connections that a running tree closes later, or on which it goes on, are lost to a tree that is restored.`,
	example: `drover checkpoint web --dir /var/tmp/web-1
drover checkpoint web --dir /var/tmp/web-2 --final-state dead`,
	exits: exits{
		errs.NotFound: "there is no such workload",
		errs.Conflict: "it has exited, or is being migrated",
		errs.Refused:  "it cannot be dumped, or the directory holds something, is not root's alone, has no room or lies in a volume",
	},
}

func (a *app) cmdCheckpoint() *cobra.Command {
	var dir string
	var final finalState
	cmd := a.command(pageCheckpoint, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		dir = withoutSlash(dir)
		if err := imageDir(cmd, dir); err != nil {
			return err
		}
		return final.resolve(migration.OpSnapshotDump)
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		report, err := c.Checkpoint(ctx, name, dir, migration.FinalState(final))
		if err != nil {
			return err
		}
		return a.show(checkpointView(report))
	})
	cmd.Flags().StringVar(&dir, "dir", "", "directory on the workload's host; required")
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

// resolve puts in the default and refuses what the operation cannot end in.
func (f *finalState) resolve(op migration.Operation) error {
	state, err := migration.FinalState(*f).Resolve(op)
	if err == nil {
		*f = finalState(state)
	}
	return err
}
