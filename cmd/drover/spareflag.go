package main

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// spareFlag is --spare.
type spareFlag struct{ netip.Addr }

func (f *spareFlag) Type() string { return "string" }

func (f *spareFlag) String() string {
	if !f.IsValid() {
		return ""
	}
	return f.Addr.String()
}

func (f *spareFlag) Set(text string) (err error) {
	text, _, _ = strings.Cut(text, "/") // its subnet is that of --address
	if f.Addr, err = netip.ParseAddr(text); err != nil || f.Zone() != "" {
		return errs.New(errs.Invalid, "write an address such as 10.0.0.99")
	}
	return nil
}

func (f *spareFlag) add(cmd *cobra.Command) {
	cmd.Flags().Var(f, "spare", "free address that the host gets, if --address is its own")
}

func (f *spareFlag) check(cmd *cobra.Command) error {
	if f.IsValid() && (!cmd.Flags().Changed("address") || cmd.Flags().Changed("network")) {
		return badUse(cmd, "--spare needs --address with the host's own address, and excludes --network")
	}
	return nil
}

// giveHostAddress gives an adopted service its host's own address. Without a spare, or if it has that address, it does nothing.
func (a *app) giveHostAddress(ctx context.Context, c *cluster, w api.Workload, address string, spare netip.Addr, dry bool) error {
	if !spare.IsValid() || w.Spec.Address == address {
		return nil
	}
	prefix, err := netip.ParsePrefix(address)
	if err != nil {
		return errs.New(errs.Invalid, "--address %q is not of the form 10.0.0.5/24", address)
	}
	_, err = a.operateWithSpare(ctx, c, api.OperationRequest{Verb: api.VerbUpdate, Target: w.Name, Address: prefix, Spare: spare, DryRun: dry}, nil)
	return err
}

// operateWithSpare is operate, and also prints the notes of a dry run.
func (a *app) operateWithSpare(ctx context.Context, c *cluster, req api.OperationRequest, show func(api.Report) error) (api.Operation, error) {
	o, err := a.operate(ctx, c, req, show)
	for _, r := range o.Reports {
		if req.DryRun && r.Note != "" {
			a.Say("%s", r.Note)
		}
	}
	return o, err
}

// withHostAddress corrects the services that an operation has found to go with their host's address. The doctor has
// inspected each alone and without that. A service whose way is no longer known has none.
func withHostAddress(services []api.Service, o api.Operation) []api.Service {
	services = slices.Clone(services)
	for _, r := range o.Reports {
		if len(r.Served) > 1 {
			joinSet(services, slices.DeleteFunc(slices.Clone(r.Served), func(name string) bool { return !isAmong(services, name) }))
		}
		for i, s := range services {
			if !s.Adoptable() || !slices.Contains(r.Served, s.Spec.Name) {
				continue
			}
			services[i].Why = slices.DeleteFunc(slices.Clone(s.Why), func(f workerapi.Finding) bool {
				isMoot := slices.Contains([]string{"tcp", "ports", workerapi.CheckClients}, f.Check)
				if isMoot && f.Verdict == workerapi.NoGo {
					services[i].Moves = ""
				}
				return isMoot
			})
		}
	}
	return services
}

func isAmong(services []api.Service, name string) bool {
	return slices.ContainsFunc(services, func(s api.Service) bool { return s.Adoptable() && s.Spec.Name == name })
}
