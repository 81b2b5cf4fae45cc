// Package kube implements manager.Manager for the containers of Kubernetes pods on containerd. It calls neither the
// kubelet nor containerd, so a move goes on while they restart. It reads the OCI bundles, and the kubelet's directory for
// the pod. The container on the target belongs to a replacement pod, which drover-kube has created.
//
// This file finds containers and blocks their starts, move.go moves them, and log.go carries their logs. copies.go and
// subpaths.go find what they have mounted, and sessions.go what else runs in them.
package kube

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

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/tree/cgroup"
)

// New returns the manager. It does not check that this host has it.
func New() manager.Manager {
	var m kubeManager
	return manager.Manager{Name: workload.Kube, Runner: m, Mover: m, Images: m, Restorer: m}
}

// kubeManager implements all parts of manager.Manager.
type kubeManager struct{}

// kubeBundles has a bundle for each container and each sandbox.
const kubeBundles = "/run/containerd/io.containerd.runtime.v2.task/k8s.io"

// task is a container or a sandbox that containerd has created.
type task struct {
	placeholder.Bundle
	id  string
	pid int // 0 unless its first process lives
}

// tasks returns this host's tasks for which the function is returns true, the running ones first.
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
	if pid, _ := strconv.Atoi(strings.TrimSpace(string(text))); manager.LivesIn(pid, id) {
		return pid
	}
	return 0
}

// Inspect implements manager.Runner. The name may also be a Container.Home. A container that has only a placeholder
// process counts as not running.
func (kubeManager) Inspect(_ context.Context, name string) (manager.Container, error) {
	found := tasks(func(t task) bool {
		return t.Says("container-name") != "" && slices.Contains([]string{t.id, t.Says("sandbox-uid") + "." + t.Says("container-name"), string(t.Dir())}, name)
	})
	if len(found) == 0 || name == "" {
		return manager.Container{}, errs.New(errs.NotFound, "containerd has no container %s of a pod on this host", name).WithNext("see `kubectl get pods -o wide`")
	}
	t := found[0]
	if t.Dir() == "" {
		return manager.Container{}, errs.New(errs.Refused, "container %s has an /etc/hosts of its own, so drover cannot keep the kubelet from starting it", name).
			WithNext("use hostAliases instead")
	}
	c := t.container()
	if first, err := proc.Stat(t.pid); err == nil && !t.Dir().HasPlaceholder(t.id) {
		c.Pid, c.Monitor = t.pid, first.Parent
	}
	return c, nil
}

// container describes the task and its pod. It leaves Pid and Monitor unset.
func (t task) container() manager.Container {
	c := manager.Container{
		Manager: workload.Kube, ID: t.id, Name: t.Says("container-name"), Runtime: "runc", Bundle: filepath.Join(kubeBundles, t.id),
		Home: string(t.Dir()), Layer: manager.UpperDir(t.pid), Restart: "no", ExitCode: -1,
	}
	c.Pod = &manager.Pod{UID: t.Says("sandbox-uid"), Dir: podDirOf(c.Home), Sandbox: t.Says("sandbox-id"), Pid: firstOf(t.Says("sandbox-id"))}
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

// PodContainers returns the running containers of c's pod, including c, sorted by name.
func PodContainers(c manager.Container) (all []manager.Container) {
	for _, t := range tasks(func(t task) bool { return t.Says("sandbox-uid") == c.Pod.UID && t.Says("container-name") != "" }) {
		if group, err := cgroup.Of(strconv.Itoa(t.pid)); t.pid != 0 && err == nil {
			all = append(all, manager.Container{ID: t.id, Name: t.Says("container-name"), Pid: t.pid, Cgroup: group})
		}
	}
	slices.SortFunc(all, func(a, b manager.Container) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// blocksMu guards the directories that block starts. The kubelet writes a pod's file etc-hosts before it starts any of
// the pod's containers, and gives up if it cannot (makeHostsMount in pkg/kubelet/kubelet_pods.go). So drover puts a
// directory in its place, with one file for each container that must not start.
var blocksMu sync.Mutex

// BlockNote returns the file that exists while the starts of a pod's container are blocked.
func BlockNote(c manager.Container) string {
	return filepath.Join(blockPath(c.Home), c.Name+".barred")
}

func blockPath(home string) string { return filepath.Join(podDirOf(home), "etc-hosts") }

// BlockStarts implements manager.Runner.
func (kubeManager) BlockStarts(c manager.Container) error {
	blocksMu.Lock()
	defer blocksMu.Unlock()
	if err := manager.BlockFile(blockPath(c.Home)); err != nil || manager.Exists(BlockNote(c)) {
		return err
	}
	return errors.Join(durable.Write(BlockNote(c), nil), durable.Sync(blockPath(c.Home)))
}

// Rearm implements manager.Runner, but takes a Container.Home in place of an id. The pod's block is lifted with that
// of its last container. A replacement pod starts its containers as usual from then on.
func (kubeManager) Rearm(_ context.Context, home string) (string, error) {
	blocksMu.Lock()
	defer blocksMu.Unlock()
	if !filepath.IsAbs(home) || !manager.Exists(podDirOf(home)) || manager.Exists(filepath.Join(home, placeholder.Gone)) {
		return "no", nil
	}
	if d := placeholder.Dir(home); d.IsReplacement() {
		if err := d.Admit(); err != nil {
			return "", err
		}
	}
	block := blockPath(home)
	if manager.IsDir(block) {
		if err := errs.Except(os.Remove(BlockNote(manager.Container{Home: home, Name: filepath.Base(home)})), fs.ErrNotExist); err != nil {
			return "", err
		}
		notes, err := os.ReadDir(block)
		if err != nil || slices.ContainsFunc(notes, func(e fs.DirEntry) bool { return filepath.Ext(e.Name()) == ".barred" }) {
			return "no", err
		}
	}
	return "no", manager.UnblockFile(block)
}

// Remove implements manager.Mover. Only Kubernetes removes a pod. Until then the container is never started again.
func (kubeManager) Remove(_ context.Context, c manager.Container, _ manager.ShimDir) error {
	if !manager.Exists(podDirOf(c.Home)) {
		return nil
	}
	return errors.Join(os.MkdirAll(c.Home, 0o700), durable.Write(filepath.Join(c.Home, placeholder.Gone), nil), durable.Sync(c.Home))
}

// Disarm implements manager.Runner. The kubelet has no policy to change: BlockStarts does it all.
func (kubeManager) Disarm(context.Context, string) error { return nil }

// Start implements manager.Runner. The kubelet does that by itself.
func (kubeManager) Start(context.Context, string) error { return nil }

// Stop implements manager.Runner.
func (k kubeManager) Stop(ctx context.Context, name string) error {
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

// HasImage implements manager.Images. The kubelet has pulled it for the replacement pod.
func (kubeManager) HasImage(context.Context, string) (bool, error) { return true, nil }

// Names implements manager.Runner. Pods are not discovered.
func (kubeManager) Names(context.Context) (map[string]string, error) { return map[string]string{}, nil }

var errOnlyMoves = errs.New(errs.Refused, "drover only moves the containers of a pod live, and Kubernetes does all else").WithNext("use kubectl")

func (kubeManager) StartDisarmed(context.Context, string) error        { return errOnlyMoves }
func (kubeManager) SaveImage(context.Context, string, io.Writer) error { return errOnlyMoves }
func (kubeManager) LoadImage(context.Context, string, io.Reader) error { return errOnlyMoves }
func (kubeManager) Layers(context.Context, string, string) ([]string, error) {
	return nil, errOnlyMoves
}

func (kubeManager) Save(context.Context, manager.Container, manager.ShimDir) (manager.Records, error) {
	return manager.Records{}, errOnlyMoves
}

func (kubeManager) Create(_ context.Context, c manager.Container, _ manager.Records, _ manager.ShimDir) (manager.Container, error) {
	return c, errOnlyMoves
}

func (kubeManager) Displace(context.Context, string, string, manager.ShimDir) (string, error) {
	return "", errOnlyMoves
}
