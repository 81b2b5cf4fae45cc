package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/setup"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
)

var (
	pageOperatorList = page{
		use: "operators", short: "list the people who may use the cluster",
		long:    `Lists the operators: name, role and public key. "+logs" marks a viewer or a mover who may read logs.`,
		example: `drover list operators`,
	}
	pageOperatorSet = page{
		use: "set NAME", short: "grant a person access, or change their role or key",
		long: `Registers a person's public SSH key with a role:

  viewer    can view the cluster
  mover     can also move and resume services, and drain and cordon hosts
  operator  can also start, stop, restore and remove services, and read logs
  admin     can also create tokens, manage operators and remove hosts
  pods      can only move the pods of Kubernetes; it is for drover-kube

Logs may hold secrets. --logs lets a viewer or a mover read them; without the flag, that right is taken away.

An operator is root on every host: services run as root by default and can mount any directory. If such a host also runs a coordinator, an operator can read the cluster's key and act as an admin. Use mover for people who only move services.

A change applies at once; a new role or key closes the person's open connections. Their client.yaml needs the cluster's authority line and the coordinators' addresses. Their key can be in a file or an SSH agent.`,
		example: `drover operator set alice --role operator --key ~/alice.pub
drover operator set alice --role viewer --key "ssh-ed25519 AAAA… alice"`,
		exits: exits{
			errs.NotFound: "the key file does not exist",
			errs.Conflict: "the key belongs to someone else, no admin would remain, or a coordinator is too old for the role",
		},
	}
)

func (a *app) cmdOperator() *cobra.Command {
	family := &cobra.Command{
		Use: "operator", Short: "manage access to the cluster",
		Long: "See also drover list operators and drover rm operator/NAME.",
	}
	family.AddCommand(a.cmdOperatorSet())
	return family
}

func (a *app) cmdOperators() *cobra.Command {
	return a.command(pageOperatorList, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Operators(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Operators(all))
	}))
}

func (a *app) cmdOperatorSet() *cobra.Command {
	var op api.Operator
	cmd := a.command(pageOperatorSet, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		op.Name = args[0]
		switch op.Role {
		case pki.LevelViewer, pki.LevelMover, pki.LevelOperator, pki.LevelAdmin, pki.LevelPods:
		default:
			return badUse(cmd, "--role %q is none of viewer, mover, operator, admin, pods", op.Role)
		}
		if op.Key == "" {
			return badUse(cmd, "--key is missing")
		}
		if err := pki.ValidName(op.Name); err != nil {
			return err
		}
		op.Key, err = setup.ReadPublicKey(op.Key)
		return err
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, _ string) error {
		if err := c.SetOperator(ctx, op); err != nil {
			return err
		}
		return a.Show(render.Operators{op})
	})
	cmd.Flags().StringVar(&op.Role, "role", pki.LevelOperator, "viewer, mover, operator, admin or pods")
	cmd.Flags().BoolVar(&op.Logs, "logs", false, "let a viewer or a mover read the output of services")
	cmd.Flags().StringVar(&op.Key, "key", "", "public SSH key, or its file; required")
	return cmd
}
