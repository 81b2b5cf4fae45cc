package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/engine/track"
	"drover/internal/model/labels"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

type (
	// Hosts is a list of hosts.
	Hosts []api.Host
	// Host is one host in full.
	Host api.Host
)

// HostRemoved says that a host was removed, and what was lost with it.
type HostRemoved struct {
	Confirmation
	api.HostRemoval
}

// WriteText implements View.
func (v HostRemoved) WriteText(w io.Writer) {
	v.Confirmation.WriteText(w)
	for _, name := range v.Lost {
		fmt.Fprintf(w, "%s is lost with it; drover show %s says what can be done\n", name, name)
	}
	for _, name := range v.LastPoints {
		fmt.Fprintf(w, "it may have had the newest restore point of %s; drover list points %[1]s shows the others\n", name)
	}
	switch {
	case v.Local == nil:
		fmt.Fprintln(w, "it was not asked, so it may have the only copy of something")
	case v.Local.Left.Items > 0:
		fmt.Fprintf(w, "other hosts have its local state, except for what was decided to stay: %s\n", amountOf(v.Local.Left))
	default:
		fmt.Fprintln(w, "other hosts have its local state")
	}
	fmt.Fprintln(w, "\nnothing was deleted there: keep what you need, then wipe its disks")
	var rows [][]string
	for _, d := range v.OldData {
		rows = append(rows, []string{d.Path, "old data of " + d.Workload})
	}
	for _, a := range v.SetAside {
		rows = append(rows, []string{a.Path, "set aside for " + a.Workload + sizeOf(a)})
	}
	const state = "state_dir (/var/lib/drover)"
	if len(v.Points) > 0 {
		rows = append(rows, []string{state, "restore points of " + strings.Join(v.Points, ", ")})
	}
	rows = append(rows,
		[]string{state, "the host's key, which the cluster no longer accepts, and copies of services' settings and output"},
		[]string{"/etc/drover", "its configuration, and any keys for off-site storage: these stay valid until you replace them"})
	Table(w, "PATH HOLDS", rows)
}

// sizeOf returns text like ", 3 MiB", or "" if the size is unknown.
func sizeOf(a workerapi.SetAside) string {
	if a.Bytes == 0 {
		return ""
	}
	return ", " + BytesOf(a.Bytes)
}

// WriteText implements View.
func (v Hosts) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "hosts", "drover token new --role worker lets one join")
		return
	}
	head, mixed := "NAME STATE ADDRESS FREE CPUS LOAD CRIU KERNEL", v.mixed()
	if mixed {
		head += " DROVER"
	}
	var rows [][]string
	for _, h := range v {
		f := h.Facts
		row := []string{
			h.Name, hostState(h), h.Address, memoryOf(f), fmt.Sprint(f.CPUs),
			fmt.Sprintf("%.2f", f.Load1), OrDash(f.Engine.Version), OrDash(f.Engine.Kernel),
		}
		if mixed {
			row = append(row, OrDash(protocol.Readable(f.Version)))
		}
		rows = append(rows, row)
	}
	labelledTable(w, head, rows, func(i int) labels.Set { return v[i].Labels })
}

// mixed reports whether the hosts run different versions of drover.
func (v Hosts) mixed() bool {
	versions := map[string]bool{}
	for _, h := range v {
		if h.Facts.Version != "" {
			versions[protocol.Readable(h.Facts.Version)] = true
		}
	}
	return len(versions) > 1
}

func hostState(h api.Host) string {
	state := h.State
	if h.Cordoned {
		state += ", cordoned"
	}
	return state + certificateWarning(h.Facts.CertificateUntil)
}

func memoryOf(f workerapi.HostFacts) string {
	if f.MemoryTotal == 0 {
		return "-"
	}
	return BytesOf(f.MemoryFree) + " of " + BytesOf(f.MemoryTotal)
}

// WriteText implements View.
func (v Host) WriteText(w io.Writer) {
	h, f := api.Host(v), v.Facts
	Fact(w, "host", h.Name)
	Fact(w, "state", hostState(h))
	Because(w, h.Reasons)
	Fact(w, "last seen", Since(h.LastSeen))
	Fact(w, "address", h.Address)
	Fact(w, "labels", h.Labels.String())
	if h.Bandwidth > 0 {
		Fact(w, "may send", rateOf(float64(h.Bandwidth)))
	}
	if f.CPUs == 0 {
		fmt.Fprintln(w, "nothing has been heard of it yet")
		return
	}
	Fact(w, "memory", memoryOf(f)+" free")
	for _, k := range f.Kept {
		Fact(w, "keeps", fmt.Sprintf("%s of %s, until %s or until the memory is needed", BytesOf(k.Bytes), k.Workload, Clock(k.Until)))
	}
	for _, k := range f.Points {
		Fact(w, "points", fmt.Sprintf("%d of %s, %s, the newest %s", k.Count, k.Workload, BytesOf(k.Bytes), Since(k.Newest)))
	}
	Fact(w, "disk", BytesOf(f.DiskFree)+" free")
	for _, s := range f.SetAside {
		Fact(w, "set aside", fmt.Sprintf("%s, for %s of %s since %s%s", s.Path, s.Volume, s.Workload, Clock(s.Since), sizeOf(s)))
	}
	for _, d := range f.OldData {
		Fact(w, "old data", d.Path+", of "+d.Workload)
	}
	Fact(w, "cpus", fmt.Sprintf("%d, load %.2f", f.CPUs, f.Load1))
	Fact(w, "kernel", f.Engine.Kernel)
	Fact(w, "engine", f.Engine.Engine+" "+f.Engine.Version)
	writeKernel(w, f)
	Fact(w, "certificate", until(f.CertificateUntil))
	Fact(w, "drover", protocol.Readable(f.Version))
	Fact(w, "worker since", Clock(f.Started))
	Fact(w, "joined", Clock(h.Joined))
}

// writeKernel writes how a host tracks memory, and what it lacks.
func writeKernel(w io.Writer, f workerapi.HostFacts) {
	usable := slices.DeleteFunc([]string{"wp", "softdirty", "hash"}, func(name string) bool {
		chosen, _ := track.Choose(f.Engine, name) // it fails for one that does not work
		return chosen != name
	})
	if f.Engine.Unfit == "" {
		Fact(w, "tracker", strings.TrimSuffix(f.Tracker+": "+workerapi.TrackerCost(f.Tracker), ": "))
	}
	Fact(w, "trackers", strings.Join(usable, ", "))
	for _, missing := range f.Engine.Missing {
		Fact(w, "missing", missing)
	}
	for _, k := range f.KernelLacks {
		Fact(w, "kernel lacks", fmt.Sprintf("%s (Linux %s): %s", k.Name, k.Since, k.Cost))
	}
}
