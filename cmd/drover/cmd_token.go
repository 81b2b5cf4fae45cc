package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/crypto/pki"
)

var pageTokenNew = page{
	use:   "new",
	short: "create a single-use join token",
	long:  `Creates a join token and prints it alone on the first line. It contains the coordinators' addresses, the fingerprint of the certificate authority and a secret. The cluster stores only a hash of the secret, so a lost token must be replaced.`,
	example: `drover token new --role worker
drover token new --role coordinator --ttl 10m --json | jq -r .token`,
}

func (a *app) cmdToken() *cobra.Command {
	family := &cobra.Command{Use: "token", Short: "create join tokens"}
	var role string
	var ttl time.Duration
	cmd := a.command(pageTokenNew, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case role != pki.RoleWorker && role != pki.RoleCoordinator:
			return badUse(cmd, "--role %q is neither worker nor coordinator", role)
		case ttl <= 0 || ttl > 30*24*time.Hour:
			return badUse(cmd, "--ttl %s is not more than 0 and at most 720h", ttl)
		}
		return nil
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		t, err := c.NewToken(ctx, role, ttl)
		if err != nil {
			return err
		}
		return a.Show(render.Token(t))
	})
	cmd.Flags().StringVar(&role, "role", pki.RoleWorker, "role of the joining machine: worker or coordinator")
	configs.DurationVar(cmd.Flags(), &ttl, "ttl", time.Hour, "lifetime of the token")
	family.AddCommand(cmd)
	return family
}
