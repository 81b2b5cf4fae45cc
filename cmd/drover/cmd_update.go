package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var pageUpdate = page{
	use:   "update SERVICE -- [COMMAND]",
	short: "change a service's address, volumes or other settings",
	long: `Changes what the flags name, and the command if one follows --. Everything else stays, as do the service's files, output and restore points.

Of an adopted service only the volumes, --job, --accept, --publish, --fallback and --reset-connections can be changed, and an --address or --network added, without a restart. Its host's own address needs --spare. Its --volume has the form DIRECTORY[:shared].

A service that drover run has started takes more flags, such as --env, --limit and --restart. It is restarted if it cannot take the change; --dry-run tells.`,
	more: `--limit, --restart, --publish, --job, --accept, --no-find-volumes, --fallback and --reset-connections need no restart. If it then does not start, the old settings run again. A service that has ended stays so.

The command prints each difference, and whether it restarted the service. It never prints a value of the environment.`,
	usual: "address network publish volume remove-volume job accept fallback dry-run",
	example: `drover update job --fallback cold
drover update job --env SEED=8 --restart on-failure
drover update job --limit memory=1GiB,cpu=none --dry-run
drover update job --volume /srv/results:/srv/results -- ./work --verbose`,
	exits: exits{
		errs.NotFound: "there is no such service",
		errs.Conflict: "the service is moving",
	},
}

// specEdit is the flags of drover update.
type specEdit struct {
	unpublish              portsFlag
	flags                  *pflag.FlagSet
	command, env, unset    []string
	volumes, removeVolumes []string
	revoke                 []string
	limits                 limitsEdit
	to                     workload.Spec // the new values of single fields
	noFind                 bool
}

// sandboxFlags change what only a workload that drover starts has.
var sandboxFlags = []string{"env", "unset-env", "env-file", "limit", "user", "dir", "restart", "tmp", "run"}

func (a *app) cmdUpdate() *cobra.Command {
	var e specEdit
	var o definition.Options
	var envFile string
	var spare spareFlag
	cmd := a.command(pageUpdate, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		have, err := c.Workload(ctx, name)
		if err != nil {
			return err
		}
		want, err := e.of(have.Spec)
		if err != nil {
			return err
		}
		if err := a.giveHostAddress(ctx, c, have, want.Address, spare.Addr, o.DryRun); err != nil {
			return err
		}
		step, err := definition.Update(have, want)
		if err != nil {
			return err
		}
		out, err := step.Take(ctx, c, o)
		if err != nil {
			return err
		}
		if have.Status.State == workload.Exited && definition.Ended(have) {
			out.Notes = append(out.Notes, "it has ended, and stays so; drover start "+name+" starts it")
		}
		return a.Show(render.Outcome(out))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch dash := cmd.ArgsLenAtDash(); {
		case len(args) == 0 || dash == 0:
			return badUse(cmd, "SERVICE is missing")
		case dash > 1 || dash < 0 && len(args) > 1:
			return badUse(cmd, "%q is one argument too many: the command stands after --", args[1])
		case dash == len(args):
			return badUse(cmd, "COMMAND is missing after --")
		}
		if e.command = args[1:]; len(e.command) == 0 && !slices.ContainsFunc(slices.Concat(sandboxFlags, []string{"volume", "remove-volume", "no-find-volumes", "job", "accept", "revoke", "reset-connections", "fallback", "address", "network", "publish", "unpublish"}), e.flags.Changed) {
			return badUse(cmd, "nothing is to be changed: give a flag such as --env, or a command after --")
		}
		var warnings []string
		if e.env, warnings, err = a.environment(envFile, e.env); err != nil {
			return err
		}
		for _, warning := range warnings {
			a.Say("warning: %s", warning)
		}
		if err := cmp.Or(e.check(cmd), spare.check(cmd)); err != nil {
			return err
		}
		return checkGrace(cmd, &o.Grace)
	}
	e.flags = cmd.Flags()
	e.flags.StringArrayVar(&e.env, "env", nil, "variable to set, as KEY=value, or KEY to copy it from your environment (repeatable)")
	e.flags.StringVar(&envFile, "env-file", "", "file of KEY=value lines to set, or - for standard input; --env takes precedence")
	e.flags.StringArrayVar(&e.unset, "unset-env", nil, "variable to remove (repeatable)")
	e.flags.Var(&e.limits, "limit", "limits to change: any of memory=2GiB,cpu=1.5,pids=500,cpu-weight=200; none lifts one")
	e.flags.StringArrayVar(&e.volumes, "volume", nil, "volume to add, as HOST:INSIDE[:ro][:shared]; replaces one at the same INSIDE (repeatable)")
	e.flags.StringArrayVar(&e.removeVolumes, "remove-volume", nil, "volume to remove, by either of its paths; its files stay on the host (repeatable)")
	e.flags.StringArrayVar(&e.to.Jobs, "job", nil, jobUsage)
	e.flags.StringArrayVar(&e.to.Accepted, "accept", nil, acceptUsage)
	e.flags.StringArrayVar(&e.revoke, "revoke", nil, "KIND:THING that is no longer accepted (repeatable)")
	e.flags.BoolVar(&e.noFind, "no-find-volumes", false, "stop detecting the service's directories; =false detects them again")
	e.flags.BoolVar(&e.to.ResetConnections, "reset-connections", false, resetUsage+"; =false refuses such moves again")
	e.flags.Var((*fallbackFlag)(&e.to.Fallback), "fallback", fallbackUsage)
	e.flags.StringVar(&e.to.Address, "address", "", "address that moves with the service, such as 10.0.0.50/24")
	e.flags.StringVar(&e.to.Network, "network", "", networkUsage)
	e.flags.Var((*portsFlag)(&e.to.Publish), "publish", "port to publish, as [HOSTPORT:]PORT[/udp]; replaces one with the same HOSTPORT (repeatable)")
	e.flags.Var(&e.unpublish, "unpublish", "published port to close, as HOSTPORT[/udp]; its connections go on (repeatable)")
	e.flags.StringVar(&e.to.User, "user", "", "USER[:GROUP], as names or numbers")
	e.flags.StringVar(&e.to.Dir, "dir", "", "working directory inside the root")
	e.flags.StringVar((*string)(&e.to.Tmp), "tmp", "", "which /tmp to use: own or host")
	e.flags.StringVar((*string)(&e.to.Run), "run", "", "which /run to use: host or own")
	e.flags.Var((*restartFlag)(&e.to.Restart), "restart", restartUsage)
	e.flags.BoolVar(&o.DryRun, "dry-run", false, "print the difference and whether it needs a restart, without changing anything")
	spare.add(cmd)
	addGrace(cmd, &o.Grace)
	return cmd
}

// check refuses flags that make no sense for any workload.
func (e *specEdit) check(cmd *cobra.Command) error {
	for _, key := range e.unset {
		if key == "" || strings.Contains(key, "=") {
			return badUse(cmd, "--unset-env takes the name of a variable, without a value")
		}
		if slices.ContainsFunc(e.env, func(v string) bool { return definition.KeyOf(v) == key }) {
			return badUse(cmd, "%s is both set and unset", key)
		}
	}
	if e.flags.Changed("address") && e.to.Address == "" {
		return badUse(cmd, "--address needs a value, such as 10.0.0.50/24")
	}
	if e.flags.Changed("network") && e.to.Network == "" && e.to.Address == "" {
		return badUse(cmd, "--network needs a name; drover list networks shows them")
	}
	if e.flags.Changed("tmp") && e.to.Tmp == "" || e.flags.Changed("run") && e.to.Run == "" {
		return badUse(cmd, "--tmp and --run need a value: host or own")
	}
	return nil
}

// of returns the spec that results from editing have.
func (e *specEdit) of(have workload.Spec) (s workload.Spec, err error) {
	s = have.WithFound(nil).Unresolved()
	if !s.Traits().Sandboxed && (len(e.command) > 0 || slices.ContainsFunc(sandboxFlags, e.flags.Changed)) {
		return s, errs.New(errs.Invalid, "%s is adopted: drover can change only its volumes, --job, --accept, --address, --network, --publish, --fallback and --reset-connections", s.Name).
			WithNext("change its unit or container, then drover restart %s", s.Name)
	}
	if len(e.command) > 0 {
		s.Command = e.command
	}
	for flag, set := range map[string]func(){
		"user":              func() { s.User = e.to.User },
		"address":           func() { s.Address = e.to.Address },
		"dir":               func() { s.Dir = definition.Directory(e.to.Dir) },
		"tmp":               func() { s.Tmp = e.to.Tmp },
		"run":               func() { s.Run = e.to.Run },
		"restart":           func() { s.Restart = e.to.Restart },
		"fallback":          func() { s.Fallback = e.to.Fallback },
		"job":               func() { s = s.WithJobs(e.to.Jobs) },
		"no-find-volumes":   func() { s.FindVolumes = !e.noFind },
		"reset-connections": func() { s.ResetConnections = e.to.ResetConnections },
	} {
		if e.flags.Changed(flag) {
			set()
		}
	}
	if e.flags.Changed("network") && e.to.Network != s.Network { // what it has does not fit the other network
		s.Network, s.Address, s.Gateway, s.Link = e.to.Network, e.to.Address, "", ""
	}
	s = s.Addressed(have).WithDecisions(e.to.Accepted, e.revoke)
	s.Publish = slices.DeleteFunc(slices.Clone(s.Publish), func(p workload.Port) bool {
		return slices.ContainsFunc(e.unpublish, p.Clashes) || !slices.Contains(e.to.Publish, p) && slices.ContainsFunc(e.to.Publish, p.Clashes)
	})
	for _, p := range e.to.Publish {
		if !slices.Contains(s.Publish, p) {
			s.Publish = append(s.Publish, p)
		}
	}
	s.Limits = e.limits.of(s.Limits)
	s.Env = slices.DeleteFunc(definition.LastOfEach(slices.Concat(s.Env, e.env)), func(v string) bool {
		return slices.Contains(e.unset, definition.KeyOf(v))
	})
	s.Volumes, err = e.volumesOf(have)
	return s, err
}

// volumesOf returns the named volumes after the edit. A volume that is not there is removed already.
func (e *specEdit) volumesOf(have workload.Spec) ([]workload.Volume, error) {
	all := have.Named()
	for _, text := range e.removeVolumes {
		dir := definition.Directory(text)
		switch {
		case !strings.HasPrefix(dir, "/"):
			return nil, errs.New(errs.Invalid, "--remove-volume %q is not an absolute path", text)
		case slices.Contains(have.Found(), dir):
			return nil, errs.New(errs.Conflict, "drover has found %s, and no other host has its files: it stays a volume of %s", dir, have.Name)
		}
		all = slices.DeleteFunc(all, func(v workload.Volume) bool {
			return slices.Contains([]string{v.Host, v.Inside, v.Host + ":" + v.Inside}, definition.VolumePaths(dir))
		})
	}
	added, err := parseVolumes(e.volumes, have.Traits().Sandboxed)
	for _, v := range added {
		if i := slices.IndexFunc(all, func(old workload.Volume) bool { return old.Inside == v.Inside }); i >= 0 {
			all[i] = v
		} else {
			all = append(all, v)
		}
	}
	return all, err
}
