package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
)

// completeWithin limits how long tab completion waits for the cluster.
const completeWithin = 2 * time.Second

// names lists what a word in a usage line stands for.
type names func(ctx context.Context, c api.Coordinator) ([]string, error)

// named maps placeholders in usage lines to functions that list their values from the cluster.
var named = map[string]names{
	"SERVICE":     listed(api.Calls.Workloads, func(w api.Workload) string { return w.Name }),
	"HOST":        listed(api.Calls.Hosts, func(h api.Host) string { return h.Name }),
	"GROUP":       listed(api.Calls.Groups, func(g api.WorkloadGroup) string { return g.Name }),
	"PLAN":        listed(api.Calls.Plans, func(p api.Plan) string { return p.Spec.Name }),
	"MAINTENANCE": listed(api.Calls.Maintenances, func(m api.Maintenance) string { return m.Spec.Name }),
	"NETWORK":     listed(api.Calls.Networks, func(n api.Network) string { return n.Name }),
	"OPERATOR":    listed(api.Calls.Operators, func(o api.Operator) string { return o.Name }),
	"SET":         listed(api.Calls.Workloads, api.Workload.SetName),
	"OPERATION":   listed(api.Calls.Operations, func(o api.Operation) string { return o.ID }),
	"DRILL": func(ctx context.Context, c api.Coordinator) (all []string, err error) {
		drills, err := c.Drills(ctx, "")
		for _, d := range drills {
			all = append(all, d.ID)
		}
		return all, err
	},
	"ID": func(ctx context.Context, c api.Coordinator) (all []string, err error) {
		moves, err := c.Migrations(ctx, "")
		for _, m := range moves {
			all = append(all, string(m.ID))
		}
		return all, err
	},
	"COORDINATOR": func(ctx context.Context, c api.Coordinator) (all []string, err error) {
		status, err := c.Cluster(ctx)
		for _, m := range status.Coordinators {
			all = append(all, m.Name)
		}
		return all, err
	},
	"MOVE": func(ctx context.Context, c api.Coordinator) ([]string, error) {
		all, err := c.Migrations(ctx, "")
		var open []string
		for _, m := range all {
			if !m.Phase.Final() {
				open = append(open, m.Workload) // whose name stands for its newest migration
			}
		}
		return open, err
	},
}

// hostFlags are the flags whose value is a host's name, in all verbs that ask the cluster.
var hostFlags = []string{"to", "host", "off", "vouch"}

func listed[T any](list func(api.Calls, context.Context) ([]T, error), name func(T) string) names {
	return func(ctx context.Context, c api.Coordinator) ([]string, error) {
		all, err := list(c, ctx)
		var out []string
		for _, v := range all {
			out = append(out, name(v))
		}
		return out, err
	}
}

// completeNames makes the shell complete the names of workloads, hosts, migrations and plans, wherever a verb's usage
// line or flags ask for one.
func (a *app) completeNames(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		a.completeNames(c)
	}
	if isFamily(cmd) {
		return
	}
	words := strings.Fields(cmd.Use)[1:]
	byUsage := func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		switch last := len(words) - 1; {
		case len(args) <= last:
			return a.complete(cmd, words[len(args)])
		case last >= 0 && strings.Contains(words[last], "..."):
			return a.complete(cmd, words[last])
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if cmd.ValidArgs == nil && cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = byUsage
	}
	for _, name := range hostFlags {
		f := cmd.Flags().Lookup(name)
		if f == nil || !strings.HasPrefix(f.Value.Type(), "string") || cmd.Flags().Lookup("coordinators") == nil {
			continue // a switch, or a verb that asks no cluster
		}
		if _, taken := cmd.GetFlagCompletionFunc(name); taken {
			continue
		}
		hosts := func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			return a.complete(cmd, "HOST")
		}
		_ = cmd.RegisterFlagCompletionFunc(name, hosts) // fails only if the flag is unknown or has a completion
	}
}

// complete lists the values of a placeholder such as [SERVICE] or SERVICE|HOST. Others, such as PLAN.yaml or COMMAND,
// are left to the shell's file completion. If the cluster does not answer, the list is empty.
func (a *app) complete(cmd *cobra.Command, word string) ([]string, cobra.ShellCompDirective) {
	kinds := strings.Split(strings.Trim(word, "[.]"), "|")
	if named[kinds[0]] == nil {
		return nil, cobra.ShellCompDirectiveDefault
	}
	ctx, cancel := context.WithTimeout(context.Background(), completeWithin)
	defer cancel()
	var all []string
	files := cobra.ShellCompDirectiveNoFileComp
	if slices.ContainsFunc(kinds, func(kind string) bool { return strings.Contains(kind, ".") }) {
		files = cobra.ShellCompDirectiveDefault
	}
	_ = a.asking(ctx, cmd, nil, func(ctx context.Context, c *cluster, _ []string) error {
		for _, kind := range kinds {
			if list := named[kind]; list != nil {
				some, _ := list(ctx, c)
				all = append(all, some...)
			}
		}
		return nil
	})
	slices.Sort(all)
	return slices.Compact(all), files
}

// completeKinds completes the one argument NAME|KIND/NAME. bare has the placeholders whose names are offered without a kind.
func (a *app) completeKinds(bare string, kinds []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (all []string, how cobra.ShellCompDirective) {
		how = cobra.ShellCompDirectiveNoFileComp
		kind, _, given := strings.Cut(typed, "/")
		if len(args) > 0 || given && !slices.Contains(kinds, kind) {
			return nil, how
		}
		word, prefix := bare, ""
		if given {
			word, prefix = strings.Replace(strings.ToUpper(kind), "MOVE", "ID", 1), kind+"/"
		}
		found, _ := a.complete(cmd, word)
		for _, name := range found {
			if name != "" && strings.HasPrefix(prefix+name, typed) {
				all = append(all, prefix+name)
			}
		}
		if len(all) == 0 { // only a kind can match, and a name follows that
			how |= cobra.ShellCompDirectiveNoSpace
		}
		for _, k := range kinds {
			if strings.HasPrefix(k, typed) {
				all = append(all, k+"/")
			}
		}
		return all, how
	}
}
