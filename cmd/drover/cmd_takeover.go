package main

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var (
	pageUnknown = page{
		use:   "unknown",
		short: "list the services and restore points that this cluster does not know",
		long: `Lists what hosts have of services that are not in the record, as after they have joined a new cluster. drover leaves these copies and points alone, and refuses their names to new services. drover take-over adds them to the record.

A frozen copy has outlived the lease of its old cluster. FROM is the host on which the newest point was taken.`,
		example: `drover unknown
drover unknown --json`,
	}
	pageTakeOver = page{
		use:   "take-over [NAME...]",
		short: "add services that hosts have from a lost cluster",
		long: `Adds services that drover unknown lists to the record. Let all surviving hosts join first. The host with the newest copy becomes the owner: a running copy runs on, a frozen one thaws, and an older one is fenced. A service that has only restore points becomes a lost one, which drover recover brings back.

--recovery-key opens the restore points and restores the protection. The key stays on this machine. For a service that the record has already, the command only adds missing keys. Labels and groups are not restored.

Every host must answer or be named by --off, and so must the host of the newest point. Unless that copy is running, --reason is your word that no machine outside the cluster runs the service. If that is false, it runs twice.`,
		example: `drover take-over cache --dry-run
drover take-over --all --recovery-key recovery.key --off alpha --reason "fire in room 2"`,
		exits: exits{
			errs.NotFound: "no host has anything of the service",
			errs.Conflict: "two hosts have an equally new copy, or its address is taken",
			errs.Refused:  "a host that may run it is unheard, or --reason or --recovery-key is missing",
		},
	}
)

func (a *app) cmdUnknown() *cobra.Command {
	return a.command(pageUnknown, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Unknown(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Unknown(all))
	}))
}

func (a *app) cmdTakeOver() *cobra.Command {
	var req api.TakeOverRequest
	var all bool
	var file recoveryKeyFlag
	var key *recoverykey.Key
	cmd := a.command(pageTakeOver, a.ask(func(ctx context.Context, c *cluster, names []string) error {
		if all {
			found, err := c.Unknown(ctx)
			if err != nil {
				return err
			}
			for _, u := range found {
				names = append(names, u.Workload)
			}
			if names = slices.Compact(names); len(names) == 0 {
				a.Say("there is nothing to take over")
			}
		}
		return a.takeOverEach(ctx, c, names, key, req)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, names []string) (err error) {
		switch {
		case all == (len(names) > 0):
			return badUse(cmd, "name services, or give --all")
		case len(req.Off) > 0 && req.Reason == "" && !req.DryRun:
			return badUse(cmd, "--off needs --reason, which says how you know")
		}
		for _, name := range names {
			if err := recoverykey.CheckFileName(name); err != nil {
				return err
			}
			if err := workload.ValidName("service", name); err != nil {
				return err
			}
		}
		key, err = file.load(a)
		return err
	}
	file.add(cmd, "")
	cmd.Flags().BoolVar(&all, "all", false, "take over all that drover unknown lists")
	cmd.Flags().StringSliceVar(&req.Off, "off", nil, "host, also of the old cluster, that is switched off (repeatable, or a list)")
	cmd.Flags().StringVar(&req.Reason, "reason", "", "how you know that no other machine runs the services; it stays in the record")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "show what would be taken over, and change nothing")
	return cmd
}

// takeOverEach goes on after a failure, and then fails as the first one did.
func (a *app) takeOverEach(ctx context.Context, c *cluster, names []string, key *recoverykey.Key, req api.TakeOverRequest) error {
	var failed []error
	for _, name := range names {
		done, err := takeOver(ctx, c, name, key, req)
		if err == nil {
			err = a.Show(render.TakenOver(done))
		}
		switch {
		case err == nil:
		case len(names) == 1 || ctx.Err() != nil:
			return err
		default:
			a.Fail(errs.Bounded(err))
			failed = append(failed, err)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return errs.New(errs.KindOf(failed[0]), "%d of %d services were not taken over", len(failed), len(names)).
		WithNext("fix the causes above, and repeat the command")
}

// takeOver unwraps a workload's keys here, if key is not nil and its points have any, and has the leader take it over.
func takeOver(ctx context.Context, c *cluster, name string, key *recoverykey.Key, req api.TakeOverRequest) (api.TakenOver, error) {
	var wrapped []recoverykey.Wrapped
	var err error
	if key != nil {
		if wrapped, err = c.WrappedKeys(ctx, name); err != nil {
			return api.TakenOver{}, err
		}
	}
	if len(wrapped) > 0 {
		opened, err := key.Unwrap(name, wrapped...)
		if err != nil {
			return api.TakenOver{}, err
		}
		if req.Keys = opened.Keys; json.Unmarshal(opened.Protection, &req.Protection) != nil {
			req.Protection = nil // the leader says that it is not protected
		}
	}
	return c.TakeOver(ctx, name, req)
}
