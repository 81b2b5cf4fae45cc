package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

var pageExplain = page{
	use:   "explain SERVICE|SET|HOST|MOVE|PLAN|MAINTENANCE|GROUP|CODE",
	short: "say why something waits, is slow or has failed, and what to do",
	long: `Prints the state of one thing, each cause, and the next command. It follows causes: a maintenance to its plan,
a plan to its moves, a service to the plan that has yet to move it. It asks no host, so a dead one does not
delay it. A coordinator's name and "cluster" work too. If a name is ambiguous, write KIND/NAME.

For a reason code it prints what the code means, without asking the cluster.

While no coordinator leads, it explains that instead, and exits with code 6.`,
	example: `drover explain web
drover explain host/alpha
drover explain host-silent`,
	exits: exits{errs.NotFound: "nothing has that name", errs.Conflict: "several things have that name"},
}

func (a *app) cmdExplain() *cobra.Command {
	asked := a.askOne(func(ctx context.Context, c *cluster, typed string) error {
		name := withAPIKind(typed)
		e, err := c.Explain(ctx, name)
		if lower := strings.ToLower(name); err != nil && errs.KindOf(err) == errs.NotFound && lower != name {
			e, err = c.Explain(ctx, lower) // a host's name may be typed in any case
		}
		if kind, rest, _ := strings.Cut(typed, "/"); name != typed && errs.KindOf(err) == errs.NotFound {
			return noSuch(kind, rest)
		}
		if err != nil {
			return err
		}
		return a.Show(render.Explanation(e))
	})
	return a.command(pageExplain, func(cmd *cobra.Command, args []string) error {
		for _, c := range reason.Codes {
			if c.Code == args[0] {
				return a.Show(codeView{c.Code, c.Meaning})
			}
		}
		var alone *client.NoLeaderError
		if err := asked(cmd, args); !errors.As(err, &alone) {
			return err
		}
		if err := a.Show(render.ExplainLeaderless(alone.Status)); err != nil {
			return err
		}
		return errs.New(errs.Unavailable, "no coordinator leads, so nothing more is known of %s", args[0])
	})
}

type codeView struct {
	Code    string `json:"code"`
	Meaning string `json:"meaning"`
}

func (v codeView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s: %s\n  → drover health lists what is wrong now, each with its next command\n", v.Code, v.Meaning)
}
