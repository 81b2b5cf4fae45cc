package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageGroups = page{
		use: "groups", short: "list groups of services, with their rules",
		long:    `Lists the groups with their rules and their members' hosts. Members that violate --apart are marked.`,
		example: `drover list groups`,
	}
	pageGroupSet = page{
		use: "set GROUP", short: "set the rules and members of a group",
		long: `Creates or changes a group of services that are replicas of each other. It keeps them apart, whereas a set keeps services together. Add members with --add, or with --group of drover run and drover adopt. A service belongs to at most one group. A new group has no rules, and settings that you omit stay unchanged.

--apart applies when drover chooses a host. It prefers a host without a member, and with a label key, a host whose label value no member has. If no such host has room, members share. The rule does not apply to a host that you name, and setting it moves nothing. If no host has the label, the rule is set and the answer says so.

--moving limits concurrent moves of members, each counted until its probation ends. At the limit, plans wait and drover migrate is refused.`,
		example: `drover group set front --apart host --moving 1
drover group set front --add web`,
		exits: exits{errs.NotFound: "there is no such service", errs.Conflict: "a service is in another group"},
	}
)

const groupUsage = "group to add the service to; see drover group set"

func (a *app) cmdGroups() *cobra.Command {
	return a.command(pageGroups, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Groups(ctx)
		if err != nil {
			return err
		}
		return a.Show(groupsView(all))
	}))
}

func (a *app) cmdGroup() *cobra.Command {
	family := &cobra.Command{
		Use: "group", Short: "keep replicas apart and limit their concurrent moves",
		Long: "See also drover list groups and drover rm group/NAME.",
	}
	family.AddCommand(a.cmdGroupSet())
	return family
}

func (a *app) cmdGroupSet() *cobra.Command {
	var change api.GroupChange
	var apart, moving string
	var sel selectorFlag
	cmd := a.command(pageGroupSet, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		selected, err := sel.workloadNames(ctx, c, nil)
		if err != nil {
			return err
		}
		change.Add = append(change.Add, selected...)
		g, err := c.SetGroup(ctx, change)
		if err != nil {
			return err
		}
		return a.Show(groupView(g))
	}))
	flags := cmd.Flags()
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if change.Name = args[0]; flags.Changed("apart") {
			if change.Apart = &apart; apart == "none" {
				apart = ""
			}
		}
		if flags.Changed("moving") {
			n, err := parseMoves(cmd, "--moving", moving)
			if change.Moving = &n; err != nil {
				return err
			}
		}
		if change.Apart == nil && change.Moving == nil && len(change.Add)+len(change.Remove) == 0 && sel.Empty() {
			return badUse(cmd, "nothing is to be changed: give --apart, --moving, --add or --remove")
		}
		return change.Check()
	}
	flags.StringVar(&apart, "apart", "", "what members should not share: host, a host label key, or none")
	flags.StringVar(&moving, "moving", "", "maximum number of members moving at once, or none")
	flags.StringSliceVar(&change.Add, "add", nil, "services to add, separated by commas")
	flags.StringSliceVar(&change.Remove, "remove", nil, "services to remove, separated by commas")
	addSelector(cmd, &sel, "services to add: those")
	return cmd
}

// parseMoves reads a limit of moves at once; none is 0.
func parseMoves(cmd *cobra.Command, what, text string) (int, error) {
	n, err := strconv.Atoi(text)
	if text != "none" && (err != nil || n < 1 || n > api.MaxMoving) {
		return 0, badUse(cmd, "%s %q is neither 1 to %d nor none, which lifts the limit", what, text, api.MaxMoving)
	}
	return n, nil
}

type (
	groupView  api.WorkloadGroup
	groupsView []api.WorkloadGroup
)

func (v groupView) WriteText(w io.Writer) { groupsView{api.WorkloadGroup(v)}.WriteText(w) }

func (v groupsView) WriteText(w io.Writer) {
	if len(v) == 0 {
		render.None(w, "groups", "drover group set GROUP --add SERVICE makes one")
		return
	}
	var rows [][]string
	for _, g := range v {
		var members []string
		moving := 0
		for _, m := range g.Members {
			if members = append(members, m.Workload+" on "+m.Host); m.Moves {
				moving++
			}
		}
		limit := "no limit"
		if g.Moving > 0 {
			limit = fmt.Sprintf("%d at most", g.Moving)
		}
		rows = append(rows, []string{g.Name, render.OrDash(g.Apart), fmt.Sprintf("%d, %s", moving, limit), render.OrDash(strings.Join(members, ", "))})
	}
	render.Table(w, "NAME APART MOVING MEMBERS", rows)
	for _, g := range v {
		render.Because(w, g.Reasons)
	}
}
