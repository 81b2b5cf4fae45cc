package container

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/container/criushim"
	"drover/worker/internal/container/placeholder"
	"drover/worker/internal/tree/cgroup"
)

// kube is the kubelet of this host with containerd. Neither is ever asked, so a move goes on while they restart: drover reads
// the bundles, and the kubelet's directory for the pod. This file finds and bars containers, and kube_move.go moves them.
type kube struct{}

// kubeBundles has a bundle for each container and each sandbox.
const kubeBundles = "/run/containerd/io.containerd.runtime.v2.task/k8s.io"

// Pod says where the pod of a container has its parts on this host.
type Pod struct {
	UID string `json:"uid"`
	Dir string `json:"dir"` // the kubelet's
	// Sandbox is the id of the container that has its namespaces, and Pid that one's process.
	Sandbox string `json:"sandbox"`
	Pid     int    `json:"pid"`
	Logs    string `json:"logs"` // the directory of this container's
	// Dirs are its /dev/shm and its emptyDirs.
	Dirs []string `json:"dirs,omitempty"`
}

// Namespace returns the path of one of those that its containers have in common, or "" if the sandbox has ended.
func (p Pod) Namespace(kind string) string {
	if !livesAs(p.Pid, p.Sandbox) {
		return ""
	}
	return proc.Path(p.Pid, "ns/"+kind)
}

// task is a container or a sandbox that containerd has created.
type task struct {
	placeholder.Bundle
	id  string
	pid int // 0 unless its first process lives
}

// tasks returns those of this host's that is chooses, the living ones first.
func tasks(is func(task) bool) (all []task) {
	entries, _ := os.ReadDir(kubeBundles) // a host without pods has none
	for _, e := range entries {
		b, err := placeholder.ReadBundle(filepath.Join(kubeBundles, e.Name()))
		if t := (task{Bundle: b, id: e.Name()}); err == nil && is(t) { // else it is being made or removed
			t.pid = firstOf(t.id)
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b task) int { return cmp.Compare(min(b.pid, 1), min(a.pid, 1)) })
	return all
}

// firstOf returns the first process of a task, or 0 unless that lives.
func firstOf(id string) int {
	text, _ := os.ReadFile(filepath.Join(kubeBundles, id, "init.pid")) // it may not have one yet
	if pid, _ := strconv.Atoi(strings.TrimSpace(string(text))); livesAs(pid, id) {
		return pid
	}
	return 0
}

// livesAs reports whether a process lives in the container with that id.
func livesAs(pid int, id string) bool {
	first, err := proc.Stat(pid)
	group, _ := cgroup.Of(strconv.Itoa(pid)) // one that has ended has none
	return pid != 0 && err == nil && (!first.Zombie() || first.Threads > 1) && IDIn(group) == id
}

// Inspect implements Manager. The name may also be a Container.Home. A seat counts as a container that does not run.
func (kube) Inspect(_ context.Context, name string) (Container, error) {
	found := tasks(func(t task) bool {
		return t.Says("container-name") != "" && slices.Contains([]string{t.id, t.Says("sandbox-uid") + "." + t.Says("container-name"), string(t.Dir())}, name)
	})
	if len(found) == 0 || name == "" {
		return Container{}, errs.New(errs.NotFound, "containerd has no container %s of a pod on this host", name).WithNext("see `kubectl get pods -o wide`")
	}
	t := found[0]
	if t.Dir() == "" {
		return Container{}, errs.New(errs.Refused, "container %s has an /etc/hosts of its own, so drover cannot keep the kubelet from starting it", name).
			WithNext("use hostAliases instead")
	}
	c := t.container()
	if first, err := proc.Stat(t.pid); err == nil && !t.Dir().Seats(t.id) {
		c.Pid, c.Monitor = t.pid, first.Parent
	}
	return c, nil
}

// container returns the task with its pod, and without its process.
func (t task) container() Container {
	c := Container{
		Manager: workload.Kube, ID: t.id, Name: t.Says("container-name"), Runtime: "runc", Bundle: filepath.Join(kubeBundles, t.id),
		Home: string(t.Dir()), Layer: upperOf(t.pid), Restart: "no", ExitCode: -1,
	}
	c.Pod = &Pod{UID: t.Says("sandbox-uid"), Dir: podDirOf(c.Home), Sandbox: t.Says("sandbox-id"), Pid: firstOf(t.Says("sandbox-id"))}
	if sandbox, err := placeholder.ReadBundle(filepath.Join(kubeBundles, c.Pod.Sandbox)); err == nil {
		c.Pod.Logs, c.Pod.Dirs = filepath.Join(sandbox.Says("sandbox-log-directory"), c.Name), []string{sandbox.Source("/dev/shm")}
	}
	empty := filepath.Join(c.Pod.Dir, "volumes", emptyDirs)
	entries, _ := os.ReadDir(empty) // it may have none
	for _, e := range entries {
		c.Pod.Dirs = append(c.Pod.Dirs, filepath.Join(empty, e.Name()))
	}
	return c
}

const emptyDirs = "kubernetes.io~empty-dir"

func podDirOf(home string) string { return filepath.Dir(filepath.Dir(home)) }

// PodMates returns the running containers of a container's pod, with itself, by name.
func (c Container) PodMates() (all []Container) {
	for _, t := range tasks(func(t task) bool { return t.Says("sandbox-uid") == c.Pod.UID && t.Says("container-name") != "" }) {
		if group, err := cgroup.Of(strconv.Itoa(t.pid)); t.pid != 0 && err == nil {
			all = append(all, Container{ID: t.id, Name: t.Says("container-name"), Pid: t.pid, Cgroup: group})
		}
	}
	slices.SortFunc(all, func(a, b Container) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// The kubelet writes a pod's etc-hosts before it starts any of its containers, and gives up if it cannot (makeHostsMount in
// pkg/kubelet/kubelet_pods.go). So the bar is a directory in its place. It has a note for each container that must not start.
var podBars sync.Mutex

// BarNote returns the file that exists while a container of a pod is barred.
func (c Container) BarNote() string { return filepath.Join(podBar(c.Home), c.Name+".barred") }

func podBar(home string) string { return filepath.Join(podDirOf(home), "etc-hosts") }

// BlockStarts implements Manager.
func (kube) BlockStarts(c Container) error {
	podBars.Lock()
	defer podBars.Unlock()
	if err := barWith(podBar(c.Home)); err != nil || exists(c.BarNote()) {
		return err
	}
	return errors.Join(durable.Write(c.BarNote(), nil), durable.Sync(podBar(c.Home)))
}

// Rearm implements Manager for a Container.Home. It lets a replacement pod start its containers as usual.
func (kube) Rearm(_ context.Context, home string) (string, error) {
	podBars.Lock()
	defer podBars.Unlock()
	if !filepath.IsAbs(home) || !exists(podDirOf(home)) || exists(filepath.Join(home, placeholder.Gone)) {
		return "no", nil
	}
	if d := placeholder.Dir(home); d.IsSeat() {
		if err := d.Admit(); err != nil {
			return "", err
		}
	}
	bar := podBar(home)
	if isDir(bar) {
		if err := errs.Except(os.Remove(Container{Home: home, Name: filepath.Base(home)}.BarNote()), fs.ErrNotExist); err != nil {
			return "", err
		}
		notes, err := os.ReadDir(bar)
		if err != nil || slices.ContainsFunc(notes, func(e fs.DirEntry) bool { return filepath.Ext(e.Name()) == ".barred" }) {
			return "no", err
		}
	}
	return "no", unbarAt(bar)
}

// Remove implements Manager. Only Kubernetes removes a pod. Until then the container is never started again.
func (kube) Remove(_ context.Context, c Container, _ criushim.Dir) error {
	if !exists(podDirOf(c.Home)) {
		return nil
	}
	return errors.Join(os.MkdirAll(c.Home, 0o700), durable.Write(filepath.Join(c.Home, placeholder.Gone), nil), durable.Sync(c.Home))
}

// Disarm implements Manager. The kubelet has no policy to change: Bar does it all.
func (kube) Disarm(context.Context, string) error { return nil }

// Start implements Manager. The kubelet does that by itself.
func (kube) Start(context.Context, string) error { return nil }

// Stop implements Runner.
func (k kube) Stop(ctx context.Context, name string) error {
	c, err := k.Inspect(ctx, name)
	if err != nil || c.Pid == 0 {
		return nil //nolint:nilerr // nothing of it runs
	}
	mount, err := cgroup.Mount()
	group, ended := cgroup.Of(strconv.Itoa(c.Pid))
	if err != nil || ended != nil {
		return err
	}
	return cgroup.Group(mount + group).Kill(ctx)
}

// HasImage implements Manager. The kubelet has pulled it for the replacement pod.
func (kube) HasImage(context.Context, string) (bool, error) { return true, nil }

// Names implements Runner. Pods are not discovered.
func (kube) Names(context.Context) (map[string]string, error) { return map[string]string{}, nil }

var errOnlyMoves = errs.New(errs.Refused, "drover only moves the containers of a pod live, and Kubernetes does all else").WithNext("use kubectl")

func (kube) StartDisarmed(context.Context, string) error              { return errOnlyMoves }
func (kube) Restart(context.Context, string, time.Duration) error     { return errOnlyMoves }
func (kube) SaveImage(context.Context, string, io.Writer) error       { return errOnlyMoves }
func (kube) LoadImage(context.Context, string, io.Reader) error       { return errOnlyMoves }
func (kube) Layers(context.Context, string, string) ([]string, error) { return nil, errOnlyMoves }

func (kube) Save(context.Context, Container, criushim.Dir) (Records, error) {
	return Records{}, errOnlyMoves
}

func (kube) Create(_ context.Context, c Container, _ Records, _ criushim.Dir) (Container, error) {
	return c, errOnlyMoves
}

func (kube) Displace(context.Context, string, string, criushim.Dir) (string, error) {
	return "", errOnlyMoves
}
