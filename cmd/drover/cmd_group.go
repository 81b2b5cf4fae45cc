package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageGroups = page{
		use: "groups", short: "list groups of workloads, with their rules",
		long:    `Lists the groups, their rules and where their members are, and names members that are not apart.`,
		example: `drover groups`,
	}
	pageGroupSet = page{
		use: "set GROUP", short: "set the rules and members of a group",
		long: `A group is workloads that stand in for each other. They join it by --add, or by --group of drover run and drover adopt. A workload is in one group at most. A new group has no rules; what you do not name stays as it is.

--apart counts wherever drover chooses a host: it takes one without a member, or with a label, one whose value of that label no member has. If there is no such host with room, members share one. A host that you name is taken as it is. Setting the rule moves nothing.

--moving counts the moves of all plans and people, each to the end of its probation. A plan waits; drover migrate is refused.`,
		example: `drover group set front --apart host --moving 1
drover group set front --add web`,
		exits: exits{errs.NotFound: "there is no such workload", errs.Conflict: "a workload is in another group"},
	}
	pageGroupRemove = page{
		use: "rm GROUP", short: "forget a group",
		long:    `Forgets a group's rules, and who its members are. The workloads go on.`,
		example: `drover group rm front`,
		exits:   exits{errs.NotFound: "there is no such group"},
	}
)

const groupUsage = "group of workloads that it belongs to; see drover group set"

func (a *app) cmdGroups() *cobra.Command {
	return a.command(pageGroups, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Groups(ctx)
		if err != nil {
			return err
		}
		return a.show(groupsView(all))
	}))
}

func (a *app) cmdGroup() *cobra.Command {
	family := &cobra.Command{Use: "group", Short: "keep workloads apart, and move few of them at once"}
	family.AddCommand(a.cmdGroupSet(), a.command(pageGroupRemove, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		if _, err := c.SetGroup(ctx, api.GroupChange{Name: name, Dissolve: true}); err != nil {
			return err
		}
		return a.show(doneView{Done: "removed", Name: name})
	})))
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
		return a.show(groupView(g))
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
	flags.StringVar(&apart, "apart", "", "what members should not share: host, the key of a label of hosts, or none")
	flags.StringVar(&moving, "moving", "", "how many members may move at once; none lifts the limit")
	flags.StringSliceVar(&change.Add, "add", nil, "workloads that join it, with commas")
	flags.StringSliceVar(&change.Remove, "remove", nil, "workloads that leave it, with commas")
	addSelector(cmd, &sel, "workloads to add: those")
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

func (v groupView) text(w io.Writer) { groupsView{api.WorkloadGroup(v)}.text(w) }

func (v groupsView) text(w io.Writer) {
	if len(v) == 0 {
		none(w, "groups", "drover group set makes one")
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
		rows = append(rows, []string{g.Name, orDash(g.Apart), fmt.Sprintf("%d, %s", moving, limit), orDash(strings.Join(members, ", "))})
	}
	table(w, "NAME APART MOVING MEMBERS", rows)
	for _, g := range v {
		because(w, g.Reasons)
	}
}
