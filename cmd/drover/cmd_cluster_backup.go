package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/retention"
)

var pageClusterBackup = page{
	use:   "backup [FILE]",
	short: "back the record up, now or on a schedule",
	long: `Backs up the record and the cluster's keys, encrypted for the recovery key. drover cluster restore makes a coordinator from a backup. Services are not in it; drover protect covers those.

With FILE, the command writes one backup to a new file, or with - to standard output.

While any service is protected, backups go to two hosts every hour by default. With --every, --keep or --to, the command sets a schedule, changes only the settings given, and waits for the first backup. The leader sends each backup to the hosts in --to, which store it in backups/CLUSTER in their state directory. It also sends one when hosts, coordinators, operators or keys have changed. drover status shows the newest, and drover health reports a failure. --stop ends the schedule, also the default one, and keeps the files.`,
	example: `drover cluster backup home.backup
drover cluster backup --every 1h --keep 24x1h,30x1d --to beta,gamma
drover cluster backup --stop`,
	exits: exits{
		errs.Conflict: "FILE exists",
		errs.Refused:  "the cluster has no recovery key",
	},
}

func (a *app) cmdClusterBackup() *cobra.Command {
	var s api.BackupSchedule
	var keep string
	var stop bool
	cmd := a.command(pageClusterBackup, nil)
	named := cmd.Flags().Changed
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch schedules := named("every") || named("keep") || named("to"); {
		case len(args) == 0 && !schedules && !stop:
			return badUse(cmd, "FILE or --every is missing")
		case len(args) > 0 && (schedules || stop), schedules && stop:
			return badUse(cmd, "FILE, a schedule and --stop exclude each other")
		case len(args) > 0 && args[0] == "":
			return badUse(cmd, "FILE is empty")
		case len(args) > 0 && args[0] == "-" && (a.terminal || a.json):
			return badUse(cmd, "a backup is binary: redirect the output, and leave out --json")
		}
		if s.Keep, err = retention.Parse(keep); err != nil {
			return badUse(cmd, "--keep: %s; try 24x1h,30x1d", err)
		}
		return s.Check()
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		if len(args) > 0 {
			return a.backUpTo(ctx, c, args[0])
		}
		st, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		if was := st.Backups; was != nil {
			for flag, keep := range map[string]func(){
				"every": func() { s.Every = was.Every }, "keep": func() { s.Keep = was.Keep }, "to": func() { s.To = was.To },
			} {
				if !named(flag) {
					keep()
				}
			}
		}
		if stop {
			s = api.BackupSchedule{}
		}
		now, err := c.ScheduleBackups(ctx, s)
		if err != nil {
			return err
		}
		return a.Show(render.Backups(now))
	})
	configs.DurationVar(cmd.Flags(), &s.Every, "every", time.Hour, "interval between scheduled backups, at least 1m")
	cmd.Flags().StringVar(&keep, "keep", "24x1h,30x1d", `older backups to keep; "" keeps all`)
	cmd.Flags().StringSliceVar(&s.To, "to", nil, "host that stores the backups (repeatable, or a list; default: two hosts)")
	cmd.Flags().BoolVar(&stop, "stop", false, "end the schedule")
	return cmd
}

// backUpTo writes one backup. Nothing is written unless all of it has come.
func (a *app) backUpTo(ctx context.Context, c *cluster, file string) error {
	if _, err := os.Lstat(file); err == nil && file != "-" {
		return errs.New(errs.Conflict, "%s exists already: nothing is overwritten", file).WithNext("choose the name of a new file")
	}
	var data bytes.Buffer
	if err := c.Backup(ctx, &data); err != nil {
		return err
	}
	if file == "-" {
		_, err := a.out.Write(data.Bytes())
		return errs.WrapAs(errs.Failed, err, "write the backup")
	}
	err := durable.Create(file, data.Bytes())
	if err != nil && !errors.Is(err, os.ErrExist) {
		os.Remove(file)
	}
	if err = cmp.Or(err, durable.Sync(filepath.Dir(file))); err != nil {
		return errs.New(errs.Failed, "write the backup: %w", err)
	}
	return a.Show(backupView{file, data.Len()})
}

type backupView struct {
	File  string `json:"file"`
	Bytes int    `json:"bytes"`
}

func (v backupView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "wrote %s, %s; only the recovery key opens it\n", v.File, render.BytesOf(int64(v.Bytes)))
}
