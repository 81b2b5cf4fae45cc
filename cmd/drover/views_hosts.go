package main

import (
	"fmt"
	"io"

	"drover/coordinator/api"
	"drover/internal/labels"
	"drover/internal/releases"
	workerapi "drover/worker/api"
)

type (
	hostsView []api.Host
	hostView  api.Host
)

// hostRemovedView says that a host was removed, and what was lost with it.
type hostRemovedView struct {
	doneView
	api.HostRemoval
}

func (v hostRemovedView) text(w io.Writer) {
	v.doneView.text(w)
	for _, name := range v.Lost {
		fmt.Fprintf(w, "%s is lost with it; drover show %s says what can be done\n", name, name)
	}
}

func (v hostsView) text(w io.Writer) {
	if len(v) == 0 {
		none(w, "hosts", "drover token new --role worker lets one join")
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
			fmt.Sprintf("%.2f", f.Load1), orDash(f.Engine.Version), orDash(f.Engine.Kernel),
		}
		if mixed {
			row = append(row, orDash(releases.Readable(f.Version)))
		}
		rows = append(rows, row)
	}
	labelledTable(w, head, rows, func(i int) labels.Set { return v[i].Labels })
}

// mixed reports whether the hosts run different versions of drover.
func (v hostsView) mixed() bool {
	versions := map[string]bool{}
	for _, h := range v {
		if h.Facts.Version != "" {
			versions[releases.Readable(h.Facts.Version)] = true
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
	return bytesOf(f.MemoryFree) + " of " + bytesOf(f.MemoryTotal)
}

func (v hostView) text(w io.Writer) {
	h, f := api.Host(v), v.Facts
	fact(w, "host", h.Name)
	fact(w, "state", hostState(h))
	because(w, h.Reasons)
	fact(w, "last seen", since(h.LastSeen))
	fact(w, "address", h.Address)
	fact(w, "labels", h.Labels.String())
	if h.Bandwidth > 0 {
		fact(w, "may send", rateOf(float64(h.Bandwidth)))
	}
	if f.CPUs == 0 {
		fmt.Fprintln(w, "nothing has been heard of it yet")
		return
	}
	fact(w, "memory", memoryOf(f)+" free")
	for _, k := range f.Kept {
		fact(w, "keeps", fmt.Sprintf("%s of %s, until %s or until the memory is needed", bytesOf(k.Bytes), k.Workload, clock(k.Until)))
	}
	for _, k := range f.Points {
		fact(w, "points", fmt.Sprintf("%d of %s, %s, the newest %s", k.Count, k.Workload, bytesOf(k.Bytes), since(k.Newest)))
	}
	fact(w, "disk", bytesOf(f.DiskFree)+" free")
	for _, s := range f.SetAside {
		fact(w, "set aside", fmt.Sprintf("%s, for volume %s of %s since %s", s.Path, s.Volume, s.Workload, clock(s.Since)))
	}
	fact(w, "cpus", fmt.Sprintf("%d, load %.2f", f.CPUs, f.Load1))
	fact(w, "kernel", f.Engine.Kernel)
	fact(w, "engine", f.Engine.Engine+" "+f.Engine.Version)
	fact(w, "trackers", trackersOf(h))
	for _, missing := range f.Engine.Missing {
		fact(w, "missing", missing)
	}
	fact(w, "certificate", until(f.CertificateUntil))
	fact(w, "drover", releases.Readable(f.Version))
	fact(w, "worker since", clock(f.Started))
	fact(w, "joined", clock(h.Joined))
}

func trackersOf(h api.Host) string {
	trackers := "hash"
	if h.Facts.Engine.SoftDirty {
		trackers = "softdirty, " + trackers
	}
	if h.Facts.Engine.WPAsync {
		trackers = "wp, " + trackers
	}
	return trackers
}
