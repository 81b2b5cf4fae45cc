package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// adoptAll is drover adopt --all.
type adoptAll struct {
	on, dry   bool
	addresses addresses
	spare     spareFlag
	// projectFallback is the fallback of the containers of compose projects.
	projectFallback workload.Fallback
}

func (o *adoptAll) add(flags *pflag.FlagSet) {
	flags.BoolVar(&o.on, "all", false, "adopt all that drover discover lists, on every host or on --host")
	flags.BoolVar(&o.dry, "dry-run", false, "with --all: print what would be adopted")
}

// check refuses arguments and flags that do not fit --all, or its absence. It reads the list of addresses.
func (o *adoptAll) check(cmd *cobra.Command, args []string, address string) (err error) {
	ofOne := func(flag string) bool {
		return !slices.Contains([]string{"host", "fallback", "address", "network"}, flag) && cmd.Flags().Changed(flag)
	}
	switch misplaced := slices.IndexFunc(treeFlagNames, ofOne); {
	case !o.on && len(args) == 0:
		return badUse(cmd, "NAME is missing")
	case !o.on && o.dry:
		return badUse(cmd, "--dry-run is only for --all")
	case o.on && len(args) > 0:
		return badUse(cmd, "NAME and --all exclude each other")
	case o.on && misplaced >= 0:
		return badUse(cmd, "--%s is for one service, not for --all", treeFlagNames[misplaced])
	case o.on && address != "" && cmd.Flags().Changed("network"):
		return badUse(cmd, "with --all, --network gives each service an address, and excludes --address")
	case o.on:
		o.addresses, err = parseAddresses(address)
	}
	return err
}

// adoption is the result of adopting one service.
type adoption struct {
	Host string `json:"host"`
	api.Service
	Result string `json:"result"`
	Error  string `json:"error,omitempty"`
	Next   string `json:"next,omitempty"`
}

// The results of an adoption.
const (
	resultAdopted = "adopted"
	resultWould   = "would be adopted"
	resultKept    = "kept"
	resultLeft    = "cannot be adopted"
	resultFailed  = "failed"
)

// adoptEverything adopts the unmanaged services of like.Host, or of all hosts. Each gets the rest of like too. A service
// that fails does not stop the others.
func (a *app) adoptEverything(ctx context.Context, c *cluster, like api.RunRequest, o adoptAll) error {
	var q api.UnmanagedQuery
	if like.Host != "" {
		q.Hosts = []string{like.Host}
	}
	all, err := c.Discover(ctx, q)
	if err != nil {
		return err
	}
	if err := o.addresses.assign(ctx, c, all); err != nil {
		return err
	}
	req := operation.Adoptions(all, like, o.projectFallback)
	results := map[string]api.Report{}
	var adopted api.Operation
	var failed error
	if o.dry && len(req.Services) > 0 && o.spare.IsValid() {
		trial := api.OperationRequest{Verb: api.VerbAdopt, Adopt: req, Spare: o.spare.Addr, DryRun: true}
		if adopted, err = a.operateWithSpare(ctx, c, trial, nil); err != nil {
			return err
		}
	}
	if !o.dry && len(req.Services) > 0 {
		adopted, failed = a.adopt(ctx, c, req, like, o.spare.Addr)
		if adopted.Ended.IsZero() {
			return failed
		}
		for _, r := range adopted.Results() {
			results[r.Name] = r
		}
	}
	done := adoptions{}
	for _, u := range all {
		for _, s := range withHostAddress(u.Services, adopted) {
			if s.Adoptable() && like.Spec.Network != "" {
				s.Why = inNetwork(s)
			}
			one := adoption{Host: u.Host, Service: s, Result: resultAdopted}
			switch {
			case s.Kept:
				one.Result = resultKept
			case s.Spec == nil:
				one.Result = resultLeft
			case o.dry:
				one.Result = resultWould
			case results[s.Spec.Name].Workload != nil:
				s.Spec.Fallback = results[s.Spec.Name].Workload.Spec.Fallback
			case results[s.Spec.Name].Failure != nil:
				why := results[s.Spec.Name].Failure
				one.Result, one.Error, one.Next = resultFailed, why.Error, why.Next
			default:
				continue // the operation was cancelled before its turn
			}
			done = append(done, one)
		}
	}
	unknown := allKnown(all)
	if len(done) > 0 || unknown == nil || a.json {
		if err := a.Show(done); err != nil {
			return err
		}
	}
	if len(done) == 0 && like.Spec.Fallback != "" {
		a.Say("note: services that are adopted already keep their fallback; drover update SERVICE --fallback cold changes one")
	}
	return cmp.Or(failed, unknown)
}

// adopt has the leader adopt services that were found, and prints the notes on each. like is what they were to get.
func (a *app) adopt(ctx context.Context, c *cluster, req api.AdoptRequest, like api.RunRequest, spare netip.Addr) (api.Operation, error) {
	for _, s := range req.Services {
		if like.Spec.Fallback != "" && !s.Spec.Traits().Supervised {
			a.Say("note: %s gets no --fallback, because nothing knows how to start it", s.Spec.Name)
		}
	}
	return a.operate(ctx, c, api.OperationRequest{Verb: api.VerbAdopt, Adopt: req, Spare: spare}, func(r api.Report) error {
		if r.Workload != nil {
			for _, note := range r.Workload.Status.Notes {
				a.Say("note: %s: %s", r.Name, note)
			}
		}
		return nil
	})
}

// inNetwork returns the findings of a service that gets an address in a cluster network. The doctor has inspected it without.
func inNetwork(s api.Service) []workerapi.Finding {
	all := slices.Clone(s.Why)
	for i, f := range all {
		if !f.Strands {
			continue
		}
		all[i].Detail, all[i].Mend = strings.Replace(f.Detail, "no address moves with it: ", "when it moves, ", 1), "let them use its address in the network"
		if !s.Spec.IsContainer() {
			all[i].Mend += ", or " + s.Spec.UpdateWith("--publish PORT")
		}
	}
	return all
}

type adoptions []adoption

func (v adoptions) WriteText(w io.Writer) {
	if len(v) == 0 {
		fmt.Fprintln(w, "there is no unmanaged service to adopt")
		return
	}
	var rows [][]string
	for _, one := range v {
		name := "-"
		if one.Adoptable() {
			name = one.Spec.Name
		}
		rows = append(rows, []string{one.Host, one.Name, name, render.OrDash(one.Set), render.OrDash(string(one.Moves)), one.Result})
	}
	render.Table(w, "HOST FOUND SERVICE SET MOVES RESULT", rows)
	unprepared := v.unprepared()
	for _, one := range v {
		why := slices.DeleteFunc(slices.Clone(one.Why), func(f workerapi.Finding) bool {
			isNoted := f.Check == "jobs" && one.Result == resultAdopted
			return isNoted || f.Code == errs.Unprepared || slices.Contains(unprepared, f.Host) && f.Verdict != workerapi.NoGo
		})
		if one.Adoptable() && one.Spec.Address != "" { // the doctor inspected it without
			why = slices.DeleteFunc(slices.Clone(why), func(f workerapi.Finding) bool {
				return f.Strands || f.Code == errs.PortsStay
			})
		}
		if v.hasAddressInSet(one.Host, one.Set) {
			why = slices.DeleteFunc(why, func(f workerapi.Finding) bool { return f.Code == errs.PortsStay })
		}
		if one.Error != "" {
			why = []workerapi.Finding{{Check: "adoption", Host: one.Host, Verdict: strings.ToUpper(resultFailed), Detail: one.Error, Mend: one.Next}}
		}
		if len(why) > 0 && !one.Kept {
			fmt.Fprintf(w, "\n%s on %s\n", one.Name, one.Host)
			render.Objections(w, why)
		}
		if one.Moves == api.WayCold && one.Result == resultAdopted && one.Spec.Fallback == "" {
			fmt.Fprintf(w, "  a drain moves it only after: drover update %s --fallback cold\n", one.Spec.Name)
		}
	}
	for _, host := range unprepared {
		fmt.Fprintf(w, "\n%s lacks packages, users or files that these services need\n  → drover prepare %[1]s\n", host)
	}
}

// hasAddressInSet reports whether a member of a host's named set gets an address, which then serves the others.
func (v adoptions) hasAddressInSet(host, set string) bool {
	for _, one := range v {
		if set != "" && one.Host == host && one.Set == set && one.Adoptable() && one.Spec.Address != "" {
			return true
		}
	}
	return false
}

// unprepared returns the hosts for which the doctor advises drover prepare. Their warnings would be many, and go with that.
func (v adoptions) unprepared() (hosts []string) {
	for _, one := range v {
		for _, f := range one.Why {
			if !one.Kept && f.Code == errs.Unprepared && !slices.Contains(hosts, f.Host) {
				hosts = append(hosts, f.Host)
			}
		}
	}
	return hosts
}
