package render

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// Leaving is the result of drover release --all.
type Leaving struct {
	DryRun    bool        `json:"dry_run,omitempty"`
	Workloads []Released  `json:"workloads"`
	SetAside  []AsideOn   `json:"set_aside,omitempty"`
	OldData   []OldDataOn `json:"old_data,omitempty"` // only what was renamed
	Silent    []string    `json:"silent,omitempty"`   // hosts whose part of the lists may be incomplete
}

// AsideOn is a path that was set aside on a host.
type AsideOn struct {
	Host string `json:"host"`
	workerapi.SetAside
}

// OldDataOn is an outdated copy on a host.
type OldDataOn struct {
	Host string `json:"host"`
	workerapi.OldData
}

// Released says what has become of one workload, or would in a dry run.
type Released struct {
	Name    string `json:"name"`
	Host    string `json:"host"`
	Result  string `json:"result"`
	Manager string `json:"manager,omitempty"` // who has it now, if that is known
	api.HandedBack
	// LostAddress and LostPorts are what it had in a cluster network.
	LostAddress string   `json:"lost_address,omitempty"`
	LostPorts   []string `json:"lost_ports,omitempty"`
	Error       string   `json:"error,omitempty"`
	Next        string   `json:"next,omitempty"`
}

// The values of Released.Result.
const (
	IsReleased = "released"
	HasEnded   = "ended" // a command of drover run, of which nothing runs
	Stays      = "stays"
)

// NewReleased returns the result for a workload and the answer of api.Calls.HandBack.
func NewReleased(w api.Workload, stays api.HandedBack, err error) Released {
	if err != nil {
		return Released{Name: w.Name, Host: w.Owner, Result: Stays, Error: OneLine(err.Error()), Next: errs.NextOf(err)}
	}
	r := Released{Name: w.Name, Host: w.Owner, Result: IsReleased, HandedBack: stays, LostPorts: w.Spec.Published()}
	if r.Manager, _ = w.Spec.Container(); w.Spec.Traits().Supervised {
		r.Manager = cmp.Or(r.Manager, "systemd")
	}
	if addr, has := w.Spec.Routed(); has {
		r.LostAddress = addr.String()
	}
	return r
}

// AddHosts adds what the hosts have last reported.
func (v *Leaving) AddHosts(hosts []api.Host) {
	for _, h := range hosts {
		if h.State != "up" {
			v.Silent = append(v.Silent, h.Name)
		}
		for _, a := range h.Facts.SetAside {
			v.SetAside = append(v.SetAside, AsideOn{h.Name, a})
		}
		for _, d := range h.Facts.OldData {
			if strings.Contains(d.Path, ".drover-moved") {
				v.OldData = append(v.OldData, OldDataOn{h.Name, d})
			}
		}
	}
}

// Staying counts the workloads that still need drover.
func (v *Leaving) Staying() (n int) {
	for _, r := range v.Workloads {
		if r.Result == Stays {
			n++
		}
	}
	return n
}

// WriteText implements View.
func (v *Leaving) WriteText(w io.Writer) {
	var rows [][]string
	for _, r := range v.Workloads {
		if v.DryRun && r.Result == IsReleased {
			r.Result = "would be released"
		}
		rows = append(rows, []string{r.Name, r.Host, OrDash(r.Manager), r.Result})
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "there is no service to release")
	} else {
		Table(w, "SERVICE HOST TO RESULT", rows)
	}
	for _, r := range v.Workloads {
		for i, note := range r.notes() {
			if i == 0 {
				fmt.Fprintf(w, "\n%s\n", r.Name)
			}
			IndentedReason(w, "  ", note)
		}
	}
	v.writeFiles(w)
	if len(v.Silent) > 0 {
		fmt.Fprintf(w, "\nno answer from %s: restore points stay there until it is back, and more may be set aside\n", strings.Join(v.Silent, ", "))
	}
	if v.DryRun {
		fmt.Fprintln(w, "\nnothing was changed")
	} else if v.Staying() == 0 {
		fmt.Fprintln(w, "\nnothing needs drover any more; to remove it, run on each host: apt-get remove drover")
	}
}

// writeFiles lists the files that no service uses.
func (v *Leaving) writeFiles(w io.Writer) {
	var rows [][]string
	for _, a := range v.SetAside {
		rows = append(rows, []string{a.Host, a.Path, "set aside for " + a.Workload})
	}
	for _, d := range v.OldData {
		rows = append(rows, []string{d.Host, d.Path, "old data of " + d.Workload})
	}
	for _, r := range v.Workloads {
		for _, d := range r.Files {
			if d.Outlived {
				rows = append(rows, []string{d.Host, d.Path, "may have writes that " + r.Name + " has lost"})
			} else if d.Host != r.Host {
				rows = append(rows, []string{d.Host, d.Path, "not used since " + r.Name + " left"})
			}
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(w, "\nthese files stay until you delete them:")
		Table(w, "HOST PATH WHAT", rows)
	}
}

// notes returns what a user has to know about a workload.
func (r Released) notes() (all []reason.Reason) {
	add := func(applies bool, advice, format string, args ...any) {
		if applies {
			all = append(all, reason.Reason{Text: fmt.Sprintf(format, args...), Command: advice})
		}
	}
	add(r.Error != "", r.Next, "%s", r.Error)
	add(len(r.Points) > 0, "", "it loses its restore points on %s", strings.Join(r.Points, ", "))
	add(r.Address != "" && r.AddressProblem == "", "", "%s keeps the address %s, which %s adds at each boot", r.Host, r.Address, cmp.Or(r.AddressUnit, "a new unit"))
	for _, address := range r.Inherited {
		add(true, "", "%s", inherited(address, address.Unit == ""))
	}
	add(r.AddressProblem != "", "add it to that host's network configuration", "%s has the address %s only until its next boot: %s", r.Host, r.Address, r.AddressProblem)
	add(r.LostAddress != "", "let its clients use the address of "+r.Host, "it loses its address %s, which is in a cluster network", r.LostAddress)
	add(len(r.LostPorts) > 0, "", "other hosts no longer lead to its port %s", strings.Join(r.LostPorts, ", "))
	add(len(r.Former) > 0, "", "%s stays blocked on %s, where it would be a second copy on old data", r.Unit, strings.Join(r.Former, ", "))
	return all
}
