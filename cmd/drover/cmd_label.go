package main

import (
	"context"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/labels"
)

const labelRules = `KEY=VALUE sets a label and KEY- removes one. The change applies to all or none. Keys and values follow Kubernetes: up to 63 letters, digits, '-', '_' and '.'; a key may begin with a DNS name and a slash. See docs/fleets.md for selectors.`

var (
	pageLabelHost = page{
		use: "host [HOST...] KEY=VALUE|KEY-...", also: []string{"hosts"}, short: "set or remove labels of hosts",
		long: "Changes the labels of hosts selected by name or by -l. " + labelRules,
		example: `drover label host alpha beta rack=a1
drover label host -l rack=a1 room=2 spare-`,
		exits: exits{errs.NotFound: "there is no such host, or none matches"},
	}
	pageLabelWorkload = page{
		use: "service [SERVICE...] KEY=VALUE|KEY-...", also: []string{"services"}, short: "set or remove labels of services",
		long:    "Changes the labels of services selected by name or by -l. " + labelRules,
		example: `drover label service web tier=front`,
		exits:   exits{errs.NotFound: "there is no such service, or none matches"},
	}
)

func (a *app) cmdLabel() *cobra.Command {
	family := &cobra.Command{Use: "label", Short: "label hosts and services for selection with -l"}
	family.AddCommand(a.labelling(pageLabelHost, "host"), a.labelling(pageLabelWorkload, "service"))
	return family
}

func (a *app) labelling(p page, kind string) *cobra.Command {
	var sel selectorFlag
	var req api.LabelRequest
	var typed []string
	cmd := a.command(p, a.ask(func(ctx context.Context, c *cluster, _ []string) (err error) {
		if kind == "host" {
			req.Hosts, err = sel.hostNames(ctx, c, typed)
		} else {
			req.Workloads, err = sel.workloadNames(ctx, c, typed)
		}
		if err != nil {
			return err
		}
		if err := c.Label(ctx, req); err != nil {
			return err
		}
		return a.Show(labelledView(req))
	}))
	cmd.Args = cobra.ArbitraryArgs
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		for _, arg := range args {
			switch key, remove := strings.CutSuffix(arg, "-"); {
			case strings.Contains(arg, "="):
				if err := (*labelsFlag)(&req.Set).Set(arg); err != nil {
					return err
				}
			case remove:
				req.Remove = append(req.Remove, key)
			default:
				typed = append(typed, arg)
			}
		}
		if len(req.Set)+len(req.Remove) == 0 {
			return badUse(cmd, "KEY=VALUE or KEY- is missing")
		}
		return sel.orNames(cmd, typed, strings.ToUpper(kind))
	}
	addSelector(cmd, &sel, kind+"s")
	return cmd
}

// labelledView says whose labels were changed.
type labelledView api.LabelRequest

func (v labelledView) WriteText(w io.Writer) {
	for _, name := range slices.Concat(v.Hosts, v.Workloads) {
		render.Confirmation{Done: "labelled", Name: name}.WriteText(w)
	}
}

// labelsFlag is the value of --label.
type labelsFlag labels.Set

func addLabels(cmd *cobra.Command, to *labels.Set) {
	cmd.Flags().Var((*labelsFlag)(to), "label", "label of the service, as KEY=VALUE (repeatable)")
}

func (*labelsFlag) Type() string     { return "labels" }
func (f *labelsFlag) String() string { return labels.Set(*f).String() }

func (f *labelsFlag) Set(text string) error {
	more, err := labels.ParseSet(text)
	*f = labelsFlag(labels.Set(*f).With(more))
	return err
}
