package container

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/placeholder"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/network"
	"drover/worker/internal/tree/cgroup"
)

// Files of a pod's Records.
const addressesFile, logFile = "addresses", "log"

// Examine implements Manager.
func (k kube) Examine(ctx context.Context, id string, spec workload.Spec) (_ Report, err error) {
	e := &look{spec: spec}
	if e.c, err = k.Inspect(ctx, id); err != nil {
		return Report{}, err
	}
	if e.c.Pid == 0 {
		return Report{}, errs.New(errs.Conflict, "container %s does not run", e.c.Name).WithNext("see `kubectl describe pod`")
	}
	if e.cfg, err = e.c.config(); err != nil {
		return Report{}, err
	}
	e.report = Report{Monitor: e.c.Monitor, Renumbered: true, Needs: workerapi.Container{ID: id, Name: e.c.Name, Runtime: e.c.Runtime, Setup: e.c.Pod.setup()}}
	if e.report.Needs.Cgroup, err = cgroup.Of(strconv.Itoa(e.c.Pid)); err != nil {
		return Report{}, err
	}
	if e.remarks, err = e.c.examineBundle(e.cfg, &e.report); err != nil {
		return Report{}, err
	}
	if shim, err := proc.Stat(e.c.Monitor); err != nil || !strings.HasPrefix(shim.Comm, "containerd-shim") || e.c.NetNS() == "" {
		e.refuse("run it with containerd and runc, in a network of its own", "container %s has no shim, or the node's network", e.c.Name)
	}
	if _, err := e.c.runcStreams(); err != nil {
		e.refuse("run it with runc", "%v", err)
	}
	e.podBinds()
	e.podMates()
	err = errors.Join(e.weigh(ctx, 0), e.weighPod(ctx))
	e.report.Remarks = e.remarks
	return e.report, errs.Wrap(err, "look at container %s", e.c.Name)
}

// setup returns what must be alike in a pod and its replacement.
func (p Pod) setup() map[string]string {
	var names []string
	for _, dir := range p.Dirs {
		names = append(names, filepath.Base(dir))
	}
	return map[string]string{"list of a pod's directories": strings.Join(names, ", ")}
}

// weighPod notes the size of the directories that the first container takes along.
func (e *look) weighPod(ctx context.Context) error {
	if !e.spec.Pod.First {
		return nil
	}
	var sum int64
	for _, dir := range e.c.Pod.Dirs {
		size, err := sizeOf(ctx, dir)
		if sum += size; err != nil {
			return err
		}
	}
	e.note("", "the pod's emptyDirs and its /dev/shm move along (%d MiB)", sum>>20)
	e.report.Needs.LayerBytes += sum
	return nil
}

// podBinds sorts what the container has mounted of its node. drover-kube has judged the pod's volumes.
func (e *look) podBinds() {
	for _, m := range e.cfg.Mounts {
		if !m.isBind() {
			continue
		}
		own := mounts.Below(e.c.Pod.Dir, m.Source) || strings.Contains(m.Source, "/sandboxes/")
		b := Bind{Host: m.Source, Inside: e.c.resolve(m.Destination), Carried: own || !m.has("ro", "rro")}
		if e.report.Binds = append(e.report.Binds, b); !b.Carried {
			e.report.Needs.Paths = append(e.report.Needs.Paths, m.Source)
			e.note("", "%s does not move: the container gets the target's", m.Source)
		}
	}
}

// podMates ties the container to the others of its pod.
func (e *look) podMates() {
	mates := e.c.PodMates()
	for _, m := range mates {
		if m.ID != e.c.ID && e.spec.Pod.Next != "" {
			e.report.Mates = append(e.report.Mates, Peer{m.ID, m.Name, "are in one pod", true})
		}
	}
	if users := SystemVUsers(mates); len(users) > 1 {
		e.refuse("let one of them use it, or share a file in /dev/shm", "the containers %s have System V memory attached", strings.Join(users, " and "))
	}
}

// SystemVUsers returns the names of those of PodMates that have System V memory attached.
func SystemVUsers(mates []Container) (names []string) {
	mount, _ := cgroup.Mount() // without it no container runs
	for _, c := range mates {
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

// CheckTarget implements Manager.
func (k kube) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]Finding, error) {
	if inv.Container == nil || inv.Cold || !inject.Supported {
		return []Finding{{Refuses: true, Detail: "a pod moves only live, and only on x86-64", Mend: "let Kubernetes evict it"}}, nil
	}
	found := judgeHost(inv.Container)
	if !exists(workload.PodRuntime) {
		found.refuse("run drover-kube node there", "containerd has no runtime for pods that move here")
	}
	if inv.Spec.Pod.Next == "" {
		return found, nil
	}
	c, err := k.Plan(ctx, inv)
	if err != nil {
		return asRefusal(err)
	}
	return slices.Concat(found, judgeSetup("the pod", c.Pod.setup(), inv), judgeRoom(c.Store, inv.Container.LayerBytes)), nil
}

// Plan implements Manager. It returns the container of the replacement pod, whose seat waits.
func (kube) Plan(_ context.Context, inv workerapi.Inventory) (Container, error) {
	_, name := inv.Spec.PodContainer()
	t, err := seatOf(inv.Spec.Pod.Next, name)
	if err != nil {
		return Container{}, err
	}
	c := t.container()
	store, _, is := strings.Cut(c.Layer, "/snapshots/")
	if c.Store = filepath.Dir(store); !is {
		return c, errs.New(errs.Refused, "the root of container %s is no overlay of containerd's", name).WithNext("use its snapshotter overlayfs")
	}
	c.Cgroup, err = cgroup.Of(strconv.Itoa(t.pid))
	return c, err
}

func seatOf(uid, name string) (task, error) {
	found := tasks(func(t task) bool { return t.Says("sandbox-uid") == uid && t.Says("container-name") == name })
	if len(found) == 0 || found[0].pid == 0 || !found[0].Dir().Seats(found[0].id) || !found[0].Dir().Waits() {
		return task{}, errs.New(errs.Refused, "no container %s of a replacement pod waits for its tree here", name).WithNext("move it with kubectl drover migrate POD")
	}
	return found[0], nil
}

// Export implements Manager.
func (kube) Export(_ context.Context, c Container, _ criushim.Dir) (r Records, err error) {
	addresses, err := network.Addresses(c.NetNS())
	if err != nil {
		return r, err
	}
	r.Files = map[string][]byte{}
	var failed [3]error
	r.Files[addressesFile], failed[0] = json.Marshal(addresses)
	r.Files[logFile], failed[1] = c.logSoFar()
	r.Streams, failed[2] = c.runcStreams()
	return r, errors.Join(failed[:]...)
}

// Import implements Manager.
func (kube) Import(ctx context.Context, planned Container, r Records, _ criushim.Dir) (*Arrival, error) {
	t, err := seatOf(planned.Pod.UID, planned.Name)
	if err == nil && planned.NetNS() == "" {
		err = errs.New(errs.Refused, "the replacement pod has no network of its own")
	}
	if err != nil {
		return nil, err
	}
	a := &Arrival{c: planned, netns: planned.NetNS(), Renumbered: map[netip.Addr]netip.Addr{}}
	seated, _ := proc.Stat(t.pid) // if they have died, so has the connection
	usher, _ := proc.Stat(seated.Parent)
	a.c.Pid, a.c.Monitor = t.pid, usher.Parent
	var was, is []netip.Prefix
	var failed [5]error
	a.cfg, failed[0] = planned.config()
	a.c.Cgroup, failed[1] = cgroup.Of(strconv.Itoa(t.pid))
	is, failed[2] = network.Addresses(a.netns)
	failed[3], failed[4] = json.Unmarshal(r.Files[addressesFile], &was), planned.AppendLog(r.Files[logFile])
	if err := errors.Join(failed[:]...); err != nil {
		return nil, errs.New(errs.Failed, "prepare container %s for its tree: %w", planned.Name, err)
	}
	for _, old := range was {
		i := slices.IndexFunc(is, func(p netip.Prefix) bool { return p.Addr().Is4() == old.Addr().Is4() })
		if i < 0 {
			return nil, errs.New(errs.Refused, "the replacement pod has no address like %s", old.Addr()).WithNext("give the nodes' pods the same IP versions")
		}
		a.Renumbered[old.Addr()] = is[i].Addr()
	}
	conn, req, err := t.Dir().Meet(ctx)
	if err != nil {
		return nil, errs.Wrap(err, "prepare container %s for its tree", planned.Name)
	}
	defer conn.Close()
	a.Root = a.cfg.Root.Path
	return a.open(conn, req.Runtime, a.c.Monitor, r.Streams)
}

// Settle implements Restorer.
func (kube) Settle(ctx context.Context, c Container) error {
	return placeholder.Dir(c.Home).Settle(ctx)
}
