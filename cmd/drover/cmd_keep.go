package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageHostKeep = page{
		use: "keep HOST [NAME...]", short: "let unmanaged services go down with their host",
		long: `Marks services that drover does not manage as free to go down with this host. drover drain, ok-to-stop and maintain still name them, but do not refuse for them, and drover adopt --all leaves them out. drover does not start them again after a reboot.

NAME is a service from drover discover, or a pattern such as 'backup-*'. A unit's .service and a program's port may be left out. '*' also covers a host that cannot tell what runs there. Without NAME, the command prints the host's list.`,
		example: `drover host keep alpha exim4 'backup-*'
drover host keep alpha exim4 --remove`,
		exits: exits{errs.NotFound: "there is no such host"},
	}
	pageClusterUnmanaged = page{
		use: "unmanaged [refuse|warn]", short: "say what unmanaged services mean for drains",
		long: `With "refuse", drover drain, ok-to-stop and maintain fail for a host with an unmanaged service that is not the host's own and not kept by drover host keep. They also fail for a host that cannot tell. With "warn" they only name such services. A new cluster refuses; one that was upgraded warns until this is set.

--own adds a name or a pattern to the services that are part of every host, and --not-own takes one out, also a built-in one. Without arguments, the command prints the rules. Changing them takes the admin role.`,
		example: `drover cluster unmanaged refuse
drover cluster unmanaged --own 'zabbix-agent*' --not-own rpcbind`,
	}
)

func (a *app) cmdHostKeep() *cobra.Command {
	var remove bool
	cmd := a.command(pageHostKeep, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		host, err := c.knownHost(ctx, args[0])
		if err != nil {
			return err
		}
		rules, err := c.UnmanagedRules(ctx)
		change := api.UnmanagedChange{Hosts: []string{host}, Add: args[1:]}
		if remove {
			change.Add, change.Remove = nil, change.Add
		}
		for _, pattern := range change.Remove {
			if err == nil && !slices.Contains(rules.Kept[host], pattern) {
				a.Say("note: %s is not in the list of %s", pattern, host)
			}
		}
		if err == nil && len(args) > 1 {
			rules, err = c.ChangeUnmanaged(ctx, change)
		}
		if err != nil {
			return err
		}
		a.noteUnmatched(ctx, c, host, change.Add)
		return a.Show(keptView{host, append([]string{}, rules.Kept[host]...)})
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if remove && len(args) == 1 {
			return badUse(cmd, "--remove needs a NAME")
		}
		return api.UnmanagedChange{Add: args[1:]}.Check()
	}
	cmd.Flags().BoolVar(&remove, "remove", false, "take these out of the list")
	return cmd
}

// noteUnmatched points out the patterns that name no service of a host, since they may be misspelt.
func (a *app) noteUnmatched(ctx context.Context, c *cluster, host string, patterns []string) {
	if len(patterns) == 0 {
		return
	}
	all, err := c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{host}, Own: true})
	if err != nil || len(all) != 1 || all[0].Unknown != "" {
		return
	}
	for _, p := range patterns {
		if !slices.ContainsFunc(all[0].Services, func(s api.Service) bool { return api.MatchesService([]string{p}, s.Service) }) {
			a.Say("note: %s names no unmanaged service that runs on %s now", p, host)
		}
	}
}

type keptView struct {
	Host string   `json:"host"`
	Kept []string `json:"kept"`
}

func (v keptView) WriteText(w io.Writer) {
	if len(v.Kept) == 0 {
		fmt.Fprintf(w, "no unmanaged service may go down with %s but its own\n", v.Host)
		return
	}
	fmt.Fprintf(w, "may go down with %s: %s\n", v.Host, strings.Join(v.Kept, " "))
}

func (a *app) cmdClusterUnmanaged() *cobra.Command {
	var change api.UnmanagedChange
	cmd := a.command(pageClusterUnmanaged, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		rules, err := c.UnmanagedRules(ctx)
		if err == nil && len(args)+len(change.Add)+len(change.Remove) > 0 {
			rules, err = c.ChangeUnmanaged(ctx, change)
		}
		if err != nil {
			return err
		}
		return a.Show(render.UnmanagedRules(rules))
	}))
	cmd.ValidArgs = []string{"refuse", "warn"}
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			if !slices.Contains(cmd.ValidArgs, args[0]) {
				return badUse(cmd, "%.40q is neither refuse nor warn", args[0])
			}
			change.Refuse = new(args[0] == "refuse")
		}
		return change.Check()
	}
	cmd.Flags().StringArrayVar(&change.Add, "own", nil, "a service that is part of every host, or a pattern (repeatable)")
	cmd.Flags().StringArrayVar(&change.Remove, "not-own", nil, "a service that is not, or a pattern (repeatable)")
	return cmd
}
