package main

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageListLocal = page{
		use: "local HOST", short: "list what exists only on a host, or needs a decision",
		long: `Lists a host's local state: files that no package has installed so, packages, accounts, units and jobs. It shows what no other host has and what needs a decision, the largest first. --verbose and --json have every item. FATE says what becomes of an item when services leave the host:

  follows    it goes with the services that claim it
  unclaimed  it comes along with any service that could read it
  undecided  it is unclaimed, and too large to come along unasked
  left       drover decide has said that it stays
  identity   it is the host's own, such as its name and its SSH keys
  outdated   a service has left it behind, and has newer data elsewhere

An item needs a decision if it is undecided, or if it exists only on this host and no managed service that runs there would take it along.`,
		more: `An item exists elsewhere if another host that answers has the same under that name, or a later version that comes from it. A package counts in any version. A copy that is left or outdated there does not count. The hosts read the files to compare them, so the first list can take minutes.

The list has the names of people's files, so it takes the role operator. drover show host/NAME gives viewers the totals.`,
		example: `drover list local beta
drover list local beta --verbose`,
		exits: exits{errs.NotFound: "there is no such host", errs.Conflict: "the host runs an older release"},
	}
	pageDecide = page{
		use: "decide HOST [PATH...]", short: "say which of a host's files stay, and which come along",
		long: `Records what becomes of things that drover list local shows. Each flag takes the paths that follow it. A decision holds for all below its path, also for later files, and the longest path counts. The command returns when the host has the decision. Without flags it prints the host's decisions.

What stays is in no move and no restore point, and is lost with the host: drover rm host/NAME no longer refuses for it. --stay also takes the name of a unit, job, account or package. What is taken comes along whatever its size, and replaces what a target has of its own.`,
		more: `--stay-all covers what needs a decision now, except for the paths of --take. It does not cover what a running service takes along, or what appears later.

The decision of a silent host is recorded all the same, and the host gets it when it answers. Removing a host forgets its decisions.`,
		example: `drover decide beta --take /srv/media
drover decide beta --stay /var/backups/old /root/scratch
drover decide beta --forget /root/scratch
drover decide beta --stay-all`,
		exits: exits{
			errs.NotFound: "there is no such host, or nothing there has that name",
			errs.Conflict: "the cluster's upgrade is unfinished",
		},
	}
)

func (a *app) cmdListLocal() *cobra.Command {
	return a.command(pageListLocal, a.askOne(func(ctx context.Context, c *cluster, host string) error {
		local, err := c.Local(ctx, host)
		if err != nil {
			return err
		}
		return a.Show(render.Local(local))
	}))
}

// localSummary returns nil if the host does not answer soon.
func localSummary(ctx context.Context, c *cluster, host string) *api.LocalSummary {
	ctx, cancel := context.WithTimeout(ctx, listedWithin)
	defer cancel()
	summary, err := c.LocalSummary(ctx, host)
	if err != nil {
		return nil
	}
	return &summary
}

// deciding is one run of drover decide.
type deciding struct {
	*app
	change  api.DecisionChange
	stayAll bool
	uses    []flagUse
}

// flagUse is one occurrence of --stay, --take or --forget.
type flagUse struct {
	list  *[]string
	after int // the number of arguments before it
}

// decisionFlag notes where it occurs, so that it can take the arguments that follow. A shell's pattern then works.
type decisionFlag struct {
	run   *deciding
	flags *pflag.FlagSet
	list  *[]string
}

func (decisionFlag) String() string { return "" }
func (decisionFlag) Type() string   { return "stringArray" }

func (f decisionFlag) Set(value string) error {
	*f.list = append(*f.list, cleanIfPath(value))
	f.run.uses = append(f.run.uses, flagUse{f.list, f.flags.NArg()})
	return nil
}

func cleanIfPath(name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return name
}

func (a *app) cmdDecide() *cobra.Command {
	d := &deciding{app: a}
	cmd := a.command(pageDecide, a.askOne(d.decide))
	cmd.PreRunE = d.check
	flags := cmd.Flags()
	flags.Var(decisionFlag{d, flags, &d.change.Stay}, "stay", "paths or names that never leave the host, and may be lost with it")
	flags.Var(decisionFlag{d, flags, &d.change.Take}, "take", "paths that come along whatever their size")
	flags.Var(decisionFlag{d, flags, &d.change.Forget}, "forget", "paths or names whose decision is taken back")
	flags.BoolVar(&d.stayAll, "stay-all", false, "let all stay that needs a decision now")
	return cmd
}

// check gives each argument after the host to the flag before it.
func (d *deciding) check(cmd *cobra.Command, args []string) error {
	for i := 1; i < len(args); i++ {
		var list *[]string
		for _, use := range d.uses {
			if use.after <= i {
				list = use.list
			}
		}
		if list == nil {
			return badUse(cmd, "%.200q follows none of --stay, --take and --forget", args[i])
		}
		*list = append(*list, cleanIfPath(args[i]))
	}
	return d.change.Check()
}

func (d *deciding) decide(ctx context.Context, c *cluster, name string) error {
	host, err := c.knownHost(ctx, name)
	if err != nil {
		return err
	}
	before, err := c.Decide(ctx, host, api.DecisionChange{})
	if err != nil {
		return err
	}
	for _, name := range d.change.Forget {
		if !slices.Contains(before.Stay, name) && !slices.Contains(before.Take, name) {
			d.Say("note: %s has no decision about %s", host, name)
		}
	}
	now, err := c.Decide(ctx, host, d.change)
	if err != nil {
		return err
	}
	if d.stayAll {
		rest, err := needingDecisions(ctx, c, host, d.change.Take)
		if err != nil {
			return err
		}
		if now, err = c.Decide(ctx, host, api.DecisionChange{Stay: rest}); err != nil {
			return err
		}
	}
	return d.Show(render.Decisions{Host: host, LocalDecisions: now})
}

// needingDecisions returns the names of the items that need a decision, apart from those that were just taken.
func needingDecisions(ctx context.Context, c *cluster, host string, taken []string) (names []string, err error) {
	local, err := c.Local(ctx, host)
	for _, item := range local.Items {
		isTaken := slices.ContainsFunc(taken, func(dir string) bool { return item.Name == dir || strings.HasPrefix(item.Name, dir+"/") })
		if item.NeedsDecision && !isTaken {
			names = append(names, item.Name)
		}
	}
	return names, err
}
