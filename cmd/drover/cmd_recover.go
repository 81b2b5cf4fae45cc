package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

var pageRecover = page{
	use:   "recover [SERVICE|PLAN.yaml]",
	short: "restart the services of a dead host from restore points",
	long: `Restarts a lost service, with its set, from a restore point (see drover protect). Work done after the point is lost.

The old copy must be known to have ended. A rebooted host reports that itself, but a silent host may still be running. Power it off or isolate it permanently, then confirm that with --off and --reason. Both are recorded with your name. If the host is in fact running, two copies run until it reconnects and stops its copy. --off is refused for a host that answers.

If a service's host is back, drover start starts it from the files there instead, which are newer than any point.`,
	more: `Connections are closed unless the service has --hold-output. The service goes to a host that stores the point, or to --to, which fetches the point from there.

If the processes cannot be restored, for example on another kind of processor, the recovery starts the service afresh on the point's files and with the new host's programs, and says so. To the service that is like a power cut at the instant of the point. --files-only does that at once; a service with --hold-output needs it.

An off-site point is fetched if no host has one that fits as well. --from with --recovery-key recovers a service that this cluster does not know, and restores its protection. That takes the role admin, and --off must name the host on which it ran.

SERVICE may be a set, or any member of one. If the set is down, all its protected members are recovered on one host, or none is. --alone recovers only the one.

--host recovers all protected services of a host in parallel and reports each result. Like -l, it skips and lists those that had finished, crashed or were stopped before; name such a service to recover it.

A site plan recovers groups in order. A group starts when all services of the previous one run and pass their probes. Services that already run are only probed.

    groups:
      - name: data
        workloads:
          - db                  # uses the probes saved by drover protect
          - {workload: redis, command: redis-cli ping}
        within: 10m             # time limit of the group (default 5m)
      - name: front
        workloads:
          - {workload: web, http: 8080/health}
          - {workload: mail, tcp: 25}
        on_failure: continue    # the default, stop, skips later groups

A recovery in progress continues past its group's time limit. The leader runs every recovery, so it goes on if the terminal closes. ctrl-C stops it and leaves recovered services running. Repeat the command to follow or continue it; nothing is recovered twice.`,
	usual: "host off reason to point files-only dry-run",
	example: `drover recover web
drover recover web --off alpha --reason "board burnt, power cut at 14:02"
drover recover web --point 14:00 --to beta --final-state stopped
drover recover web --files-only
drover recover --host alpha --off alpha --reason "ticket 812"
drover recover site.yaml --off alpha --off beta --dry-run
drover recover site.yaml --off alpha --off beta --reason "fire in room 2"`,
	exits: exits{
		errs.Failed:   "at least one recovery failed, or with --dry-run would fail",
		errs.NotFound: "there is no such service, host, plan or point",
		errs.Conflict: "the service is running, moving or being recovered",
		errs.Refused:  "the service may still run (see --off), the --off host answers, or the processes cannot be restored",
	},
}

func (a *app) cmdRecover() *cobra.Command {
	var o api.RecoverOptions
	var off offHosts
	var host, point string
	var dry bool
	var site []api.Group
	var final finalState
	var sel selectorFlag
	var from fromFlags
	cmd := a.command(pageRecover, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		off.know(ctx, c)
		switch {
		case dry:
			return a.checkRecover(ctx, c, args, recovering{host, sel}, site, off, o)
		case site != nil:
			return a.recoverSite(ctx, c, off.site(site, o))
		case len(args) == 0:
			return a.recoverSeveral(ctx, c, recovering{host, sel}, off.only(o))
		}
		req := api.OperationRequest{Verb: api.VerbRecover, Target: args[0], Recover: off.only(o)}
		if from.target != "" {
			var err error
			if req.From, err = from.source(ctx, a, c, args[0], req.Recover); err != nil {
				return err
			}
		}
		done, err := a.operate(ctx, c, req, a.sayFetches())
		if err != nil {
			return err
		}
		r := *done.Results()[0].Recovered
		for _, note := range r.Workload.Status.Notes {
			a.Say("note: %s", note)
		}
		return cmp.Or(a.Show(render.Recovered(r)), faultError(r.Faults))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		plan := len(args) > 0 && isPlan(args[0])
		switch {
		case len(args) > 0 && !sel.Empty():
			return badUse(cmd, "%s and --selector are two things to recover", args[0])
		case len(args) == 0 && host == "" && sel.Empty():
			return badUse(cmd, "SERVICE is missing, or --host for all of a host, or a plan")
		case len(args) > 0 && host != "":
			return badUse(cmd, "%s and --host %s are two things to recover", args[0], host)
		case from.target != "" && (plan || dry || len(args) == 0):
			return badUse(cmd, "--from recovers one SERVICE, and has no --dry-run")
		case len(off.names) > 1 && !plan:
			return badUse(cmd, "only a plan has services of several hosts: --off can be given once")
		case o.Alone && (plan || len(args) == 0):
			return badUse(cmd, "--alone is for one SERVICE")
		case plan && cmd.Flags().Changed("final-state"):
			return badUse(cmd, "the services of a plan are to work: --final-state makes no sense")
		}
		if err := from.parse(a, cmd); err != nil {
			return err
		}
		if o.Point, err = pointTime(point, time.Now()); err != nil {
			return badUse(cmd, "--point: %s", err)
		}
		if err := final.resolve(migration.OpRestore); err != nil {
			return err
		}
		o.Final = migration.FinalState(final)
		if plan {
			if site, err = a.readSite(args[0]); err != nil {
				return err
			}
		}
		if dry && off.reason == "" {
			return nil
		}
		return off.only(o).Check()
	}
	addSelector(cmd, &sel, "services")
	from.add(cmd, "recover one service or set, without --dry-run, from a point at this off-site target")
	flags := cmd.Flags()
	flags.StringVar(&host, "host", "", "recover all protected services of this host")
	flags.StringVar(&point, "point", "",
		"use the newest point at or before this time: 14:00, 10m (ago) or 2026-01-02 15:04:05 (default: the newest)")
	flags.StringVar(&o.To, "to", "",
		"host to recover on; it fetches the point if it lacks it (default: the storing host with most free memory)")
	flags.BoolVar(&o.FilesOnly, "files-only", false, "start it afresh on the point's files, without its processes and memory")
	flags.BoolVar(&o.Alone, "alone", false, "leave the other members of its set as they are")
	flags.Var(&final, "final-state", "running or stopped (default running)")
	flags.StringArrayVar(&off.names, "off", nil,
		"name of the silent host, to confirm that it is permanently off (repeatable with a plan)")
	flags.StringVar(&off.reason, "reason", "", "how you know that the host is off; recorded, at most 500 bytes")
	flags.BoolVar(&dry, "dry-run", false, "print each service's host and point, and what would fail, without changing anything")
	return cmd
}

// pointTime parses the time of a restore point. A time without a fraction covers the whole second, because points are
// listed by the second.
func pointTime(text string, now time.Time) (time.Time, error) {
	t, err := parseSince(text, now)
	if err == nil && !t.IsZero() && t.Nanosecond() == 0 {
		t = t.Add(time.Second - 1)
	}
	return t, err
}

// recovering chooses workloads by their host, by their labels, or by both.
type recovering struct {
	host string
	sel  selectorFlag
}

// choose divides the selected workloads.
func (which recovering) choose(ctx context.Context, c *cluster) (operation.Choice, error) {
	all, err := which.sel.workloads(ctx, c)
	if err == nil && len(all) == 0 && !which.sel.Empty() {
		err = which.sel.matchesNo("service")
	}
	if err != nil {
		return operation.Choice{}, err
	}
	choice := operation.Choose(all, c.HostName(ctx, which.host))
	if len(choice.Chosen)+len(choice.Ended)+len(choice.Unprotected) == 0 {
		_, err = c.knownHost(ctx, which.host)
	}
	return choice, err
}

// recoverSeveral recovers all selected protected workloads, including those that were recovered before.
func (a *app) recoverSeveral(ctx context.Context, c *cluster, which recovering, o api.RecoverOptions) error {
	choice, err := which.choose(ctx, c)
	if err != nil {
		return err
	}
	var results render.Recoveries
	if len(choice.Chosen) == 0 {
		return a.showRecovery(results, 0, choice)
	}
	done, failed := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbRecover, Workloads: namesOf(choice.Chosen), Recover: o}, nil)
	if len(done.Results()) == 0 || done.Ended.IsZero() {
		return failed
	}
	for _, r := range done.Results() {
		result := render.RecoveryResult{Name: r.Name}
		result.Record(*cmp.Or(r.Recovered, &api.Recovered{}), r.Failure.Err())
		results = append(results, result)
	}
	slices.SortFunc(results, func(a, b render.RecoveryResult) int { return strings.Compare(a.Name, b.Name) })
	return cmp.Or(a.showRecovery(results, len(results), choice), failed, recoveryFaults(done))
}

// recoveryFaults returns faultError for all that an operation has recovered.
func recoveryFaults(done api.Operation) error {
	var all []reason.Reason
	for _, r := range done.Results() {
		if r.Recovered != nil {
			all = append(all, r.Recovered.Faults...)
		}
	}
	return faultError(all)
}

// showRecovery prints a view that has the given number of rows, and then what was left out of it.
func (a *app) showRecovery(v render.View, rows int, choice operation.Choice) error {
	if rows > 0 || len(choice.Ended) == 0 || a.json { // otherwise it would say that none is protected
		if err := a.Show(v); err != nil {
			return err
		}
	}
	if len(choice.Unprotected) > 0 {
		a.Say("not protected, and so not recovered: %s", strings.Join(namesOf(choice.Unprotected), ", "))
	}
	for _, w := range choice.Ended {
		a.Say("skipped %s, which had %s before; to bring it back anyway: drover recover %[1]s", w.Name, render.ExitOf(w.Status))
	}
	return nil
}
