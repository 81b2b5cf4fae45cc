package kube

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/host/mounts"
	"drover/worker/network"
	"drover/worker/tree/cgroup"
)

// Files of a pod's Records.
const addressesFile, logFile = "addresses", "log"

// Examine implements manager.Mover.
func (k kubeManager) Examine(ctx context.Context, id string, spec workload.Spec) (_ manager.Report, err error) {
	c, err := k.Inspect(ctx, id)
	if err != nil {
		return manager.Report{}, err
	}
	e, err := manager.NewSource(spec, c, c.Name, "kubectl describe pod")
	if err != nil {
		return manager.Report{}, err
	}
	e.Report = manager.Report{Monitor: c.Monitor, Renumbered: true, Needs: workerapi.Container{ID: id, Name: c.Name, Runtime: c.Runtime, Setup: setupOf(c.Pod)}}
	if e.Report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.Container.Pid)); err != nil {
		return manager.Report{}, err
	}
	e.Report.Needs.EditedSubPaths = EditedSubPaths(c, e.Config)
	if e.Findings, err = e.CheckBundle(); err != nil {
		return manager.Report{}, err
	}
	if shim, err := proc.Stat(e.Container.Monitor); err != nil || !strings.HasPrefix(shim.Comm, "containerd-shim") || e.Container.NetNS() == "" {
		e.Refuse("run it with containerd and runc, in a network of its own", "container %s has no shim, or the node's network", e.Container.Name)
	}
	if _, err := manager.RuncStreams(e.Container); err != nil {
		e.Refuse("run it with runc", "%v", err)
	}
	copied, err := examineCopies(ctx, &e)
	checkBinds(&e, copied)
	checkPeers(&e)
	noteSessions(&e)
	err = errors.Join(err, e.MeasureLayers(ctx, 0), measurePodDirs(ctx, &e))
	e.Report.Remarks = e.Findings
	return e.Report, errs.Wrap(err, "look at container %s", e.Container.Name)
}

// setupOf returns what must be alike in a pod and its replacement.
func setupOf(p *manager.Pod) map[string]string {
	var names []string
	for _, dir := range p.Dirs {
		names = append(names, filepath.Base(dir))
	}
	return map[string]string{"list of a pod's directories": strings.Join(names, ", ")}
}

// measurePodDirs notes the size of the directories that the first container takes along.
func measurePodDirs(ctx context.Context, e *manager.Inspection) error {
	if !e.Spec.Pod.First {
		return nil
	}
	var sum int64
	for _, dir := range e.Container.Pod.Dirs {
		size, err := manager.SizeOf(ctx, dir)
		if sum += size; err != nil {
			return err
		}
	}
	e.Note("", "the pod's emptyDirs and its /dev/shm move along (%d MiB)", sum>>20)
	e.Report.Needs.LayerBytes += sum
	return nil
}

// checkBinds adds the container's bind mounts to the report. It refuses none, because drover-kube has checked the pod's
// volumes.
// The pod's own mounts, the copied and all writable ones count as Carried: their paths are not required on the target.
func checkBinds(e *manager.Inspection, copied []string) {
	for _, m := range e.Config.Mounts {
		if !m.IsBind() {
			continue
		}
		inside := e.Container.Resolve(m.Destination)
		own := slices.Contains(copied, inside) || mounts.Below(e.Container.Pod.Dir, m.Source) || strings.Contains(m.Source, "/sandboxes/")
		b := manager.Bind{Host: m.Source, Inside: inside, Carried: own || !m.Has("ro", "rro")}
		if e.Report.Binds = append(e.Report.Binds, b); !b.Carried {
			e.Report.Needs.Paths = append(e.Report.Needs.Paths, m.Source)
			e.Note("", "%s does not move: the container gets the target's", m.Source)
		}
	}
}

// checkPeers ties the container to the others of its pod.
func checkPeers(e *manager.Inspection) {
	members := PodContainers(e.Container)
	for _, m := range members {
		if m.ID != e.Container.ID && e.Spec.Pod.Next != "" {
			e.Report.Mates = append(e.Report.Mates, manager.Peer{ID: m.ID, Name: m.Name, Why: "are in one pod", Needed: true})
		}
	}
	if users := SystemVUsers(members); len(users) > 1 {
		e.Refuse("let one of them use it, or share a file in /dev/shm", "the containers %s have System V memory attached", strings.Join(users, " and "))
	}
}

// SystemVUsers returns the names of the containers among members that have System V memory attached.
func SystemVUsers(members []manager.Container) (names []string) {
	mount, _ := cgroup.Mount() // without it no container runs
	for _, c := range members {
		if slices.ContainsFunc(proc.InCgroup(mount+c.Cgroup), func(pid int) (has bool) {
			_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // it may have ended
				_, is := sysv.IDOf(m)
				has = has || is
			})
			return has
		}) {
			names = append(names, c.Name)
		}
	}
	return names
}

// CheckTarget implements manager.Mover.
func (k kubeManager) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]manager.Finding, error) {
	if inv.Container == nil || inv.Cold || !inject.Supported {
		return []manager.Finding{{Refuses: true, Detail: "a pod moves only live, and only on x86-64 and arm64", Mend: "let Kubernetes evict it"}}, nil
	}
	found := manager.HostProvides(inv.Container)
	if !manager.Exists(workload.PodRuntime) {
		found.Refuse("run drover-kube node there", "containerd has no runtime for pods that move here")
	}
	if inv.Spec.Pod.Next == "" {
		return found, nil
	}
	c, err := k.Plan(ctx, inv)
	if err != nil {
		return manager.AsRefusal(err)
	}
	return slices.Concat(found, manager.SameSetup("the pod", setupOf(c.Pod), inv), manager.DiskSpace(c.Store, inv.Container.LayerBytes)), nil
}

// Plan implements manager.Mover. It returns the container of the replacement pod, whose placeholder process waits for
// the tree.
func (kubeManager) Plan(_ context.Context, inv workerapi.Inventory) (manager.Container, error) {
	_, name := inv.Spec.PodContainer()
	t, err := waitingPlaceholder(inv.Spec.Pod.Next, name)
	if err != nil {
		return manager.Container{}, err
	}
	c := t.container()
	store, _, is := strings.Cut(c.Layer, "/snapshots/")
	if c.Store = filepath.Dir(store); !is {
		return c, errs.New(errs.Refused, "the root of container %s is no overlay of containerd's", name).WithNext("use its snapshotter overlayfs")
	}
	if c.Pod.Volumes, err = targetVolumes(c, inv); err != nil {
		return c, err
	}
	c.Cgroup, err = cgroup.Of(strconv.Itoa(t.pid))
	return c, err
}

// waitingPlaceholder returns the named container of the replacement pod with that UID, if it still waits for its tree.
func waitingPlaceholder(uid, name string) (task, error) {
	found := tasks(func(t task) bool { return t.Says("sandbox-uid") == uid && t.Says("container-name") == name })
	if len(found) == 0 || found[0].pid == 0 || !found[0].Dir().HasPlaceholder(found[0].id) || !found[0].Dir().Waits() {
		return task{}, errs.New(errs.Refused, "no container %s of a replacement pod waits for its processes here", name).WithNext("move it with kubectl drover migrate POD")
	}
	return found[0], nil
}

// Export implements manager.Mover.
func (kubeManager) Export(_ context.Context, c manager.Container, _ manager.ShimDir) (r manager.Records, err error) {
	addresses, err := network.Addresses(c.NetNS())
	if err != nil {
		return r, err
	}
	r.Files = map[string][]byte{}
	var failed [4]error
	r.Files[addressesFile], failed[0] = json.Marshal(addresses)
	r.Files[logFile], failed[1] = logSoFar(c)
	r.Streams, failed[2] = manager.RuncStreams(c)
	r.Files[subPathsFile], failed[3] = exportSubPaths(c)
	return r, errors.Join(failed[:]...)
}

// Import implements manager.Mover.
func (kubeManager) Import(ctx context.Context, planned manager.Container, r manager.Records, _ manager.ShimDir) (*manager.Arrival, error) {
	t, err := waitingPlaceholder(planned.Pod.UID, planned.Name)
	if err == nil && planned.NetNS() == "" {
		err = errs.New(errs.Refused, "the replacement pod has no network of its own")
	}
	if err != nil {
		return nil, err
	}
	created := manager.Created{Container: planned, NetNS: planned.NetNS(), Renumbered: map[netip.Addr]netip.Addr{}}
	first, _ := proc.Stat(t.pid) // if they have died, so has the connection
	subreaper, _ := proc.Stat(first.Parent)
	created.Container.Pid, created.Container.Monitor = t.pid, subreaper.Parent
	var was, is []netip.Prefix
	var failed [6]error
	created.Config, failed[0] = planned.Config()
	created.Container.Cgroup, failed[1] = cgroup.Of(strconv.Itoa(t.pid))
	is, failed[2] = network.Addresses(created.NetNS)
	failed[3], failed[4] = json.Unmarshal(r.Files[addressesFile], &was), AppendLog(planned, r.Files[logFile])
	failed[5] = importSubPaths(planned, created.Config, r.Files[subPathsFile])
	if err := errors.Join(failed[:]...); err != nil {
		return nil, errs.New(errs.Failed, "prepare container %s for its processes: %w", planned.Name, err)
	}
	for _, old := range was {
		i := slices.IndexFunc(is, func(p netip.Prefix) bool { return p.Addr().Is4() == old.Addr().Is4() })
		if i < 0 {
			return nil, errs.New(errs.Refused, "the replacement pod has no address like %s", old.Addr()).WithNext("give the nodes' pods the same IP versions")
		}
		created.Renumbered[old.Addr()] = is[i].Addr()
	}
	conn, req, err := t.Dir().Connect(ctx)
	if err != nil {
		return nil, errs.Wrap(err, "prepare container %s for its processes", planned.Name)
	}
	defer conn.Close()
	created.Root = created.Config.Root.Path
	return created.Open(conn, req.Runtime, created.Container.Monitor, r.Streams)
}

// Settle implements manager.Mover.
func (kubeManager) Settle(ctx context.Context, c manager.Container) error {
	return placeholder.Dir(c.Home).Settle(ctx)
}

// Depart implements manager.Mover. No file of the node defines a pod's container.
func (kubeManager) Depart(context.Context, manager.Container) error { return nil }
