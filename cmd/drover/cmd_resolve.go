package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

var pageResolve = page{
	use:   "resolve MOVE",
	short: "finish a move that is waiting for a dead host",
	long: `After the verdict, a move waits indefinitely for both hosts, because a silent host may still be running. Use this command if one of them will never return. If the host can boot, start its worker instead: the new boot ID is sufficient proof. Before the verdict, use drover abort.

Without flags, the command queries both hosts and prints the possible decisions, each with its precondition, its consequence and its command.

--off HOST says that the source or the target is powered off for good. If a target that you declare off still runs, two copies run, so power it off first. A decision needs the admin role. It is refused if the host answers, or if the move is not waiting or has advanced. Your name, the time, the reason and both hosts' reports are recorded; drover prove prints them.

To remove the host afterwards, use drover rm host/NAME.`,
	more: `The other decisions are about a host that is not off. Confirm one by typing the host's name or with --vouch. If you declare a dead target alive, the service is lost. For a silent host, --source-is-dead and --target-is-dead mean the same as --off.

A move also needs a decision if the service may have written on the target, and its files there may be incomplete, as after a power cut just after the release. --target-is-dead resumes the source, and sets the target's volumes aside. --source-is-dead starts the program on the target's files; check them first.`,
	usual: "off reason",
	example: `drover resolve web
drover resolve web --off beta --reason "board burnt, power cut at 14:02, ticket 812"`,
	exits: exits{
		errs.NotFound: "there is no such move, or the service has never moved",
		errs.Conflict: "the move has ended, has no verdict yet, or has advanced",
		errs.Refused:  "the evidence contradicts the decision; for example, the host answers",
	},
}

func (a *app) cmdResolve() *cobra.Command {
	var req api.ResolveRequest
	var off string
	chosen := map[api.Decision]*bool{}
	cmd := a.command(pageResolve, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		m, err := lastMigrationOf(ctx, c, name)
		if err != nil {
			return err
		}
		if off != "" {
			req.Vouch = c.HostName(ctx, off)
			if req.Decision, err = offDecision(ctx, c, m, req.Vouch); err != nil {
				return err
			}
		}
		if req.Decision == "" {
			s, err := c.Situation(ctx, m.ID)
			if err != nil {
				return err
			}
			return a.Show(render.Situation(s))
		}
		if req.Vouch == "" {
			if req.Vouch, err = a.vouch(ctx, c, m, req.Decision); err != nil {
				return err
			}
		}
		if m, err = c.Resolve(ctx, m.ID, req); err != nil {
			return err
		}
		a.Say("recorded: %s is %s now; drover watch %s", m.ID, m.Phase, m.ID)
		return a.Show(render.Migration(m))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		for d, on := range chosen {
			if !*on {
				continue
			}
			if req.Decision != "" {
				return badUse(cmd, "--%s and --%s are two decisions", min(req.Decision, d), max(req.Decision, d))
			}
			req.Decision = d
		}
		switch decides := req.Decision != "" || off != ""; {
		case off != "" && (req.Decision != "" || req.Vouch != ""):
			return badUse(cmd, "--off is a whole decision: it goes only with --reason")
		case !decides && (req.Vouch != "" || req.Reason != ""):
			return badUse(cmd, "--vouch and --reason are for a decision, and none is given")
		case decides && req.Reason == "":
			return badUse(cmd, "--reason is missing: why it was decided stays in the record")
		case req.Decision != "" && req.Vouch == "" && (!a.asks || a.json):
			return badUse(cmd, "--vouch is missing, and there is nobody to ask")
		}
		return nil
	}
	flags := cmd.Flags()
	for d, text := range map[api.Decision]string{
		api.TargetIsDead:  "confirm that you have powered the target off; after COMMIT the source resumes",
		api.TargetIsAlive: "confirm that you have seen the service run on the target; the source discards its copy",
		api.SourceIsDead:  "finish without the source, because it is gone or its copy must not resume",
	} {
		chosen[d] = flags.Bool(string(d), false, text)
	}
	flags.StringVar(&off, "off", "", "name of the silent source or target, to confirm that it is permanently off")
	flags.StringVar(&req.Vouch, "vouch", "", "name of the host, to confirm the decision (default: prompt on a terminal)")
	flags.StringVar(&req.Reason, "reason", "", "reason to record, at most 500 bytes")
	return cmd
}

// offDecision returns the decision that says that a host of a migration is off. The leader also accepts that decision
// for some hosts that answer. It then gives up a copy for other reasons, which --off does not confirm.
func offDecision(ctx context.Context, c api.Coordinator, m api.Migration, host string) (api.Decision, error) {
	d, takesPart := map[string]api.Decision{m.Source: api.SourceIsDead, m.Target: api.TargetIsDead}[host]
	if !takesPart {
		return "", errs.New(errs.Invalid, "%s goes from %s to %s, and --off %s names neither", m.ID, m.Source, m.Target, host).
			WithNext("drover resolve %s says what can be decided", m.ID)
	}
	s, err := c.Situation(ctx, m.ID)
	if err == nil && !s.Phase.Final() && !render.Situation(s).IsSilent(host) {
		err = errs.New(errs.Refused, "host %s answers: it is not off", host).WithNext("drover resolve %s says what can be decided", m.ID)
	}
	return d, err
}

// vouch shows the consequences of a decision and asks the user to confirm it by typing the host's name.
func (a *app) vouch(ctx context.Context, c api.Coordinator, m api.Migration, d api.Decision) (string, error) {
	s, err := c.Situation(ctx, m.ID)
	if err != nil {
		return "", err
	}
	for _, choice := range s.Choices {
		if choice.Decision != d {
			continue
		}
		a.Say("before:  %s\nthen:    %s", choice.First, choice.Then)
		a.Question(fmt.Sprintf("that the %s is yours to answer for. Type the host's name to vouch for it: ", render.DecisionText(d, choice.Host)))
		defer a.Answered()
		name, err := a.typed(ctx)
		if err == nil && name != choice.Host {
			err = errs.New(errs.Failed, "nothing was decided: %q is not %q", name, choice.Host)
		}
		return name, err
	}
	if d.About() == migration.Source {
		return m.Source, nil
	}
	return m.Target, nil // the coordinator says why it cannot be decided
}
