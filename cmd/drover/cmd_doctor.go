package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var pageDoctor = page{
	use:   "doctor [SERVICE]",
	short: "check whether a service can move to a host",
	long: `Checks a service, or a set, and a target without changing anything. drover migrate runs the same checks first. Each finding has a grade:

  GO       no obstacle; only --verbose prints these in full
  WARNING  does not prevent the move, but read it first
  NO-GO    prevents the move; the finding says how to fix it`,
	more: `In JSON, a GO for which drover gives CRIU an option is GO-WITH-FLAG.

With --unit, --container, --cgroup or --pid, it checks an unmanaged service without adopting it. Give the flags that drover adopt would get. SERVICE is then optional, and is the name that it would have.

--rehearse also shows that the set would come up at its next start there. It copies the files to the target, starts the units under systemd on a throw-away copy of that host, without a network, and waits for their TCP ports. The services run on meanwhile. Commands of drover run and containers are not rehearsed.

The checks cover CRIU, both kernels, CPU features, pids, ports, addresses, memory and disk space, and resources that CRIU cannot dump, such as devices and userfaultfd.

Data files that are open or mapped outside volumes must be identical on the target. Files that the service writes must be in a volume. A volume must not be used by another service or contain mounts. Comparing large files takes time: progress is printed every 30 seconds, and the hosts cache the results.`,
	usual: "to fallback",
	example: `drover doctor web --to beta
drover doctor --unit postgresql@17-main.service --host alpha --to beta
drover doctor web --to beta --json | jq '.findings[] | select(.verdict == "NO-GO")'`,
	exits: exits{
		errs.NotFound: "there is no such service, host or program",
		errs.Refused:  "at least one finding is NO-GO",
	},
}

func (a *app) cmdDoctor() *cobra.Command {
	var to string
	var rehearse bool
	var mode migration.Mode
	var set api.SetRequest
	var tree treeFlags
	var spec workload.Spec // of a tree that is not adopted
	cmd := a.command(pageDoctor, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		named := tree.given.Find != workload.Find{}
		given := func(flag string) bool { return flag != "fallback" && cmd.Flags().Changed(flag) }
		switch misplaced := slices.IndexFunc(treeFlagNames, given); {
		case !named && len(args) == 0:
			return badUse(cmd, "SERVICE is missing, or --unit, --container, --cgroup or --pid for an unmanaged service; drover health checks the cluster")
		case !named && misplaced >= 0:
			return badUse(cmd, "--%s is for an unmanaged service: give --unit, --container, --cgroup or --pid", treeFlagNames[misplaced])
		case named && setRequest(set) != nil:
			return badUse(cmd, "--with and --alone are for a managed service; an unmanaged one is checked alone")
		case named && rehearse:
			return badUse(cmd, "--rehearse is for a managed service: adopt it first, which does not disturb it")
		case to == "":
			return badUse(cmd, "--to is missing: give a host, or anywhere")
		case named && len(args) == 0:
			spec, err = tree.spec(nameFor(tree.given.Find))
		case named:
			spec, err = tree.spec(args[0])
		}
		if mode = word(mode); mode == "" && tree.given.Fallback == workload.MoveCold {
			mode = migration.Auto
		}
		_, contradicts := set.Checked()
		return cmp.Or(err, contradicts, workerapi.MoveOptions{Mode: mode}.Check())
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		var report api.DoctorReport
		var err error
		if spec.Name == "" {
			if args[0], err = c.workloadName(ctx, args[0], set.Alone); err != nil {
				return err
			}
			options := workerapi.MoveOptions{Mode: mode, ResetConnections: tree.given.ResetConnections}
			report, err = a.examine(ctx, c, api.MigrateRequest{Workload: args[0], To: to, Options: options, Set: setRequest(set)})
			if err == nil && rehearse {
				report, err = a.rehearse(ctx, c, report, set)
			}
		} else {
			report, err = a.examineTree(ctx, c, api.ExamineRequest{Spec: spec, Host: tree.host, Target: to, Mode: mode})
		}
		if err != nil {
			return err
		}
		if err := a.Show(render.Doctor(report)); err != nil {
			return err
		}
		if report.Verdict != workerapi.NoGo {
			if spec.Name != "" {
				a.Say("nothing was changed; to adopt it: %s", render.StartLine(spec, report.Source))
			}
			return nil
		}
		return errs.New(errs.Refused, "%s cannot move from %s to %s", report.Workload, report.Source, report.Target).
			WithNext("fix the NO-GO findings above and try again")
	})
	tree.add(cmd.Flags())
	cmd.Flag("fallback").Usage = "with cold, check a cold move if a live one is refused"
	cmd.Flags().StringVar(&to, "to", "", "target host; required")
	cmd.Flags().BoolVar(&rehearse, "rehearse", false, "also start its units afresh on a throw-away copy of the target")
	cmd.Flags().StringVar((*string)(&mode), "mode", "", modeUsage)
	cmd.Flags().StringSliceVar(&set.With, "with", nil, "check the move as if this service were in its set (repeatable, or a list)")
	cmd.Flags().BoolVar(&set.Alone, "alone", false, "check a move without the other services of its set, and those that it talks to")
	return cmd
}

// rehearse adds a rehearsal of the next start to a report, unless that refuses the move already.
func (a *app) rehearse(ctx context.Context, c *cluster, r api.DoctorReport, set api.SetRequest) (api.DoctorReport, error) {
	if r.Verdict == workerapi.NoGo {
		a.Say("the next start is not rehearsed until the move is allowed")
		return r, nil
	}
	a.Say("copying the files to %s, to rehearse the next start there", r.Target)
	all := slices.Concat([]string{r.Workload}, set.With, slices.Sorted(maps.Keys(r.Volumes)))
	findings, err := c.Rehearse(ctx, api.RehearseRequest{Workloads: all, To: r.Target, Alone: set.Alone})
	r.Findings = append(r.Findings, findings...)
	if slices.ContainsFunc(findings, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }) {
		r.Verdict = workerapi.NoGo
	}
	return r, err
}

// withResets returns a report as it holds for a move with --reset-connections.
func withResets(r api.DoctorReport) api.DoctorReport {
	r.Findings, r.Verdict = workerapi.AcceptResets(r.Findings), workerapi.Go
	for _, f := range r.Findings {
		if f.Verdict == workerapi.NoGo || r.Verdict == workerapi.Go {
			r.Verdict = f.Verdict
		}
	}
	return r
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// nameFor returns a workload's name that resembles the tree's.
func nameFor(f workload.Find) string {
	_, container, _ := strings.Cut(f.Container, ":")
	name := cmp.Or(strings.TrimSuffix(f.Unit, ".service"), container, f.Cgroup[strings.LastIndex(f.Cgroup, "/")+1:])
	return cmp.Or(strings.Trim(fmt.Sprintf("%.63s", notInName.ReplaceAllString(strings.ToLower(name), "-")), "-"), "program")
}

// examine calls the doctor for a move of a workload.
func (a *app) examine(ctx context.Context, c *cluster, req api.MigrateRequest) (api.DoctorReport, error) {
	name, to, o := req.Workload, req.To, req.Options
	return a.untilRead(func() (api.DoctorReport, error) {
		if o.Mode == migration.Cold || o.Mode == migration.Auto || req.Set != nil {
			spec := workload.Spec{ResetConnections: o.ResetConnections}
			return c.Examine(ctx, api.ExamineRequest{Workload: name, Target: to, Mode: o.Mode, Set: req.Set, Spec: spec})
		}
		report, err := c.Doctor(ctx, name, to)
		if o.ResetConnections {
			report = withResets(report)
		}
		return report, err
	})
}

// examineTree calls the doctor for a tree that is not adopted.
func (a *app) examineTree(ctx context.Context, c *cluster, req api.ExamineRequest) (api.DoctorReport, error) {
	report, err := a.untilRead(func() (api.DoctorReport, error) { return c.Examine(ctx, req) })
	for i, f := range report.Findings {
		report.Findings[i].Mend = req.Spec.BeforeAdoption(f.Mend)
	}
	return report, err
}

// untilRead repeats a call of the doctor while only unread files stand in the way of the move.
func (a *app) untilRead(doctor func() (api.DoctorReport, error)) (api.DoctorReport, error) {
	for {
		report, err := doctor()
		left := unread(report.Findings)
		if err != nil || left == "" {
			return report, err
		}
		a.Say("%s", left)
	}
}

// unread describes what the doctor has not read yet. It returns "" if nothing is left, or if another finding refuses
// the move anyway.
func unread(list []workerapi.Finding) (left string) {
	for _, f := range list {
		switch {
		case f.Grade == workerapi.Unfinished:
			left = f.Detail
		case f.Verdict == workerapi.NoGo:
			return ""
		}
	}
	return left
}

// warn prints the doctor's warnings before a move.
func (a *app) warn(list []workerapi.Finding) {
	for _, f := range list {
		if f.Grade == workerapi.Warning {
			a.Say("warning: %s on %s: %s", f.Check, f.Host, render.FindingText(f))
		}
	}
}
