package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageClusterKeys = page{
	use:   "rotate-keys",
	short: "replace the key of the cluster's certificate authority",
	long: `Replaces the key of the certificate authority without downtime. Do this after removing a coordinator, after a leak, or when the key is old. drover status shows the progress of the three steps:

  drover cluster rotate-keys           create a new key; both keys are trusted
  drover cluster rotate-keys --switch  sign with the new key; members renew their certificates
  drover cluster rotate-keys --retire  stop trusting the old key and its certificates

The first step prints the new authority line. Add it below the old one in every client.yaml before --switch. Tokens created before --switch stop working. Until --switch, --cancel abandons the rotation.

A step is refused if it would lock out a member that is not ready, or break a migration that began before --switch and is still copying. With --force, such a member must join again with a token, and such a migration is rolled back.`,
	example: `drover cluster rotate-keys
drover cluster rotate-keys --switch
drover status
drover cluster rotate-keys --retire`,
	exits: exits{errs.Conflict: "a member is not ready, or the rotation is at another step"},
}

func (a *app) cmdClusterKeys() *cobra.Command {
	steps := map[string]*bool{api.KeySwitch: new(bool), api.KeyRetire: new(bool), api.KeyCancel: new(bool)}
	var force bool
	step := api.KeyBegin
	cmd := a.command(pageClusterKeys, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		for name, asked := range steps {
			switch {
			case *asked && step != api.KeyBegin:
				return badUse(cmd, "--%s and --%s are two steps", step, name)
			case *asked:
				step = name
			}
		}
		return nil
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		status, err := c.RotateKeys(ctx, step, force)
		if err != nil {
			return err
		}
		return a.Show(render.Cluster(status))
	})
	cmd.Flags().BoolVar(steps[api.KeySwitch], api.KeySwitch, false, "sign with the new key")
	cmd.Flags().BoolVar(steps[api.KeyRetire], api.KeyRetire, false, "stop trusting the old key")
	cmd.Flags().BoolVar(steps[api.KeyCancel], api.KeyCancel, false, "abandon the rotation; possible until --switch")
	cmd.Flags().BoolVar(&force, "force", false, "proceed even if that locks out members that are not ready")
	return cmd
}
