package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/network"
	"drover/worker/internal/tree/external"
)

const checkContainer = "container"

// lookAtContainer inspects a container together with its named volumes.
func lookAtContainer(ctx context.Context, w workload.Status, report *container.Report, facts workerapi.HostFacts) (*inspection, error) {
	l, err := surveyContainer(ctx, w, report, facts)
	if err != nil {
		return nil, err
	}
	l.inv.Container, l.inv.Listeners = &report.Needs, append(l.inv.Listeners, report.Needs.Ports...)
	for _, dir := range report.Volumes {
		l.inv.Found = append(l.inv.Found, workerapi.FoundVolume{Dir: dir})
	}
	f := &findings{host: l.inv.Host}
	f.remarks(report.Remarks)
	if len(l.seen.strays) > 0 {
		f.no(checkContainer, "try again when it has ended", "an exec session or a health check would stay behind: %s", who(l.seen.strays))
		f.onlyLive()
	}
	if watchers := l.watchersOfRoot(); len(watchers) > 0 {
		f.no(checkContainer, "put what it watches on a volume", "CRIU cannot dump an inotify watch in the container's root: %s", who(watchers))
		f.onlyLive()
	}
	if address, ok := prefixOf(w.Spec); ok && l.inv.OwnNetNS {
		if l.seen.flows, err = network.Flows(address.Addr()); err != nil {
			return nil, err
		}
	}
	if l.inv.OwnNetNS {
		judgeForwarded(f, l.inv, l.seen.connections, l.seen.flows)
	}
	l.seen.strays = nil
	l.seen.pipes = slices.DeleteFunc(l.seen.pipes, func(o owner) bool {
		return strings.HasPrefix(o.what, fmt.Sprintf("process %d ", report.Monitor))
	})
	for i, u := range l.seen.unlinked {
		l.seen.unlinked[i].carried = l.hostPath(u.path) == ""
	}
	l.inv.Options, l.inv.Findings = judgeSource(l.inv, l.seen)
	l.inv.Findings = append(f.list, l.inv.Findings...)
	return l, nil
}

// surveyContainer looks at a container's tree. It waits a little for processes outside that, because a health check ends soon.
func surveyContainer(ctx context.Context, w workload.Status, report *container.Report, facts workerapi.HostFacts) (*inspection, error) {
	const within, pause = 2 * time.Second, 70 * time.Millisecond
	for begun := time.Now(); ; {
		l := newInspection(w.Spec.WithFound(report.Volumes))
		l.container = report
		err := l.survey(ctx, engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}, w.Epoch, facts)
		if err != nil || len(l.seen.strays) == 0 || time.Since(begun) > within || !wait.Sleep(ctx, pause) {
			return l, err
		}
	}
}

// watchersOfRoot lists who watches a file of the container's overlay, which has no file handles that CRIU could open.
func (l *inspection) watchersOfRoot() (all []owner) {
	var root unix.Stat_t
	if unix.Stat(proc.Path(l.procs[0].pid, "root"), &root) != nil {
		return nil // it has ended
	}
	device := fmt.Sprintf(" sdev:%x mask:", unix.Major(root.Dev)<<20|unix.Minor(root.Dev))
	for _, p := range l.procs {
		fds, _ := proc.DescriptorNames(p.pid) // one that has ended has none
		if slices.ContainsFunc(fds, func(fd string) bool { return strings.Contains(fdinfo(p.pid, fd), device) }) {
			all = append(all, p.has(""))
		}
	}
	return all
}

// judgeForwarded refuses the connections of a container behind NAT that depend on its host's own address.
func judgeForwarded(f *findings, inv workerapi.Inventory, all []connection, flows []network.Flow) {
	if inv.Spec.Relays() {
		return
	}
	nat := external.NewNAT(flows)
	var bound []owner
	for _, c := range all {
		if c.what = fmt.Sprintf("from %s to %s", c.local, c.remote); nat.Binds(c.local, c.remote) {
			bound = append(bound, c.owner)
		}
	}
	judgeStaying(f, inv, "tcp", bound, "close them: only those move that other machines have made to a published port at the workload's --address")
}

// hostPath returns where the host has a file of the container that does not move with it; "" for one that does.
func (l *inspection) hostPath(path string) string {
	in := container.Bind{Carried: true}
	for _, b := range l.container.Binds {
		if len(b.Inside) > len(in.Inside) && mounts.Below(b.Inside, path) {
			in = b
		}
	}
	if in.Carried {
		return ""
	}
	return in.Host + strings.TrimPrefix(path, in.Inside)
}

// asOnHost converts the container's file paths to host paths for the target to check. It drops the accounts, which come
// from the image.
func (l *inspection) asOnHost() {
	for i, f := range l.inv.Files {
		l.inv.Files[i].Path = l.hostPath(f.Path)
	}
	l.inv.Accounts = workerapi.Accounts{}
}

// judgeContainer reports whether this host's manager can take the tree, if it is a container.
func judgeContainer(ctx context.Context, inv workerapi.Inventory, host string) ([]workerapi.Finding, error) {
	all, err := drivers.For(inv.Spec).Target.Check(ctx, inv)
	f := &findings{host: host}
	f.remarks(all)
	return f.list, err
}

func (f *findings) remarks(all []container.Finding) {
	for _, r := range all {
		switch {
		case r.Refuses:
			if f.no(checkContainer, r.Mend, "%s", r.Detail); r.Live {
				f.onlyLive()
			}
		case r.Mend != "":
			f.warn(checkContainer, r.Mend, "%s", r.Detail)
		default:
			f.ok(checkContainer, "%s", r.Detail)
		}
	}
}
