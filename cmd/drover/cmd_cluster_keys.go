package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageClusterKeys = page{
	use:   "rotate-keys [SERVICE...]",
	short: "replace the keys of the cluster, its restore points and its networks",
	long: `Replaces the key of the certificate authority without downtime. Do this after removing a coordinator, after a leak, or when the key is old. drover status shows the progress of the three steps:

  no flag   create a new key; both keys are trusted
  --switch  sign with the new key; members renew their certificates
  --retire  stop trusting the old key and its certificates

The first step prints the new authority line. Add it below the old one in every client.yaml before --switch. Tokens created before --switch stop working. Until --switch, --cancel abandons the rotation.

A step is refused if it would lock out a member that is not ready, or break a move that began before --switch and is still copying. With --force, such a member must join again with a token, and such a move is rolled back.

--retire also gives every service a new key for its restore points, because whoever had the old authority could read those keys. --points does only that, for the named services or all. Each service then sends one whole point. Older points keep their keys, and stay restorable.

--retire gives every host a new key for the tunnel of the networks too, and --networks does only that. Connections stay open, but packets are lost for up to two seconds. All hosts must answer.`,
	example: `drover cluster rotate-keys
drover cluster rotate-keys --switch
drover status
drover cluster rotate-keys --retire
drover cluster rotate-keys --points
drover cluster rotate-keys --networks`,
	exits: exits{errs.Conflict: "a member is not ready, or the rotation is at another step"},
}

func (a *app) cmdClusterKeys() *cobra.Command {
	steps := map[string]*bool{api.KeySwitch: new(bool), api.KeyRetire: new(bool), api.KeyCancel: new(bool)}
	var force, points, networks bool
	step := api.KeyBegin
	cmd := a.command(pageClusterKeys, nil)
	cmd.PreRunE = func(cmd *cobra.Command, names []string) error {
		for name, asked := range steps {
			switch {
			case *asked && step != api.KeyBegin:
				return badUse(cmd, "--%s and --%s are two steps", step, name)
			case *asked:
				step = name
			}
		}
		if points && step != api.KeyBegin || !points && len(names) > 0 {
			return badUse(cmd, "services go with --points, which goes with no other step")
		}
		if networks && (points || step != api.KeyBegin) {
			return badUse(cmd, "--networks goes with no other step")
		}
		return nil
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, names []string) error {
		if points {
			rotated, err := c.RotatePointKeys(ctx, names)
			if err != nil {
				return err
			}
			return a.Show(rotatedView{rotated})
		}
		if networks {
			hosts, err := c.RotateTunnelKeys(ctx)
			if err != nil {
				return err
			}
			return a.Show(rotatedHostsView{hosts})
		}
		status, err := c.RotateKeys(ctx, step, force)
		if err != nil {
			return err
		}
		if step == api.KeyRetire {
			a.rotatePointKeysToo(ctx, c)
			a.rotateTunnelKeysToo(ctx, c)
		}
		return a.Show(render.Cluster(status))
	})
	cmd.Flags().BoolVar(steps[api.KeySwitch], api.KeySwitch, false, "sign with the new key")
	cmd.Flags().BoolVar(steps[api.KeyRetire], api.KeyRetire, false, "stop trusting the old key")
	cmd.Flags().BoolVar(steps[api.KeyCancel], api.KeyCancel, false, "abandon the rotation; possible until --switch")
	cmd.Flags().BoolVar(&points, "points", false, "replace only the keys of restore points")
	cmd.Flags().BoolVar(&networks, "networks", false, "replace only the hosts' keys for the tunnel of the networks")
	cmd.Flags().BoolVar(&force, "force", false, "proceed even if that locks out members that are not ready")
	return cmd
}

// rotatePointKeysToo follows the last step of a rotation. That step has succeeded, so a failure here is only a warning.
func (a *app) rotatePointKeysToo(ctx context.Context, c *cluster) {
	switch rotated, err := c.RotatePointKeys(ctx, nil); {
	case err != nil:
		fmt.Fprintf(a.err, "warning: %s; repeat that with drover cluster rotate-keys --points\n", render.Plain(err.Error()))
	case len(rotated) > 0:
		a.Say("the next restore points of %s get new keys", render.Plural(len(rotated), "service"))
	}
}

// rotateTunnelKeysToo is rotatePointKeysToo for the tunnel.
func (a *app) rotateTunnelKeysToo(ctx context.Context, c *cluster) {
	if networks, err := c.Networks(ctx); err == nil && len(networks) == 0 {
		return
	}
	hosts, err := c.RotateTunnelKeys(ctx)
	if err != nil {
		fmt.Fprintf(a.err, "warning: %s; repeat that with drover cluster rotate-keys --networks\n", render.Plain(err.Error()))
		return
	}
	a.Say("%s", rotatedHostsView{hosts})
}

type rotatedHostsView struct {
	Hosts []string `json:"hosts"`
}

func (v rotatedHostsView) String() string {
	return fmt.Sprintf("the tunnel has new keys on %s", render.Plural(len(v.Hosts), "host"))
}

func (v rotatedHostsView) WriteText(w io.Writer) { fmt.Fprintln(w, v) }

type rotatedView struct {
	Workloads []string `json:"workloads"`
}

func (v rotatedView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "the next restore points of %s get new keys; older points stay restorable\n", render.Plural(len(v.Workloads), "service"))
}
