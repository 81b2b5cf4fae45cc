package placeholder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/driver/container/manager"
)

// The kubelet creates a replacement pod before a worker knows of its move, so the wrapper makes each container's Dir
// itself, in the kubelet's directory for the pod. The subreaper waits until the worker calls, and answers the probes
// meanwhile. The script workload.PodRuntime calls the wrapper until the pod has Arrived.

const (
	// asPod is the first argument of the wrapper of a pod's containers.
	asPod = "pod"
	// Arrived is the file beside a pod's Dirs that lets its containers start as usual, unless one of them has the file Gone.
	Arrived, Gone = "arrived", "gone"
	roleFile      = "role.json"
)

// Bundle is what drover reads of the OCI bundle of a pod's container or sandbox, to know whose it is.
type Bundle struct {
	Annotations map[string]string
	Mounts      []struct{ Destination, Source string }
}

// ReadBundle reads the config.json of the bundle in a directory.
func ReadBundle(dir string) (b Bundle, err error) {
	err = readJSON(filepath.Join(dir, "config.json"), &b)
	return b, err
}

// Says returns one of containerd's CRI annotations, such as "sandbox-uid".
func (b Bundle) Says(what string) string { return b.Annotations["io.kubernetes.cri."+what] }

// Source returns what is mounted at a path, or "".
func (b Bundle) Source(destination string) string {
	for _, m := range slices.Backward(b.Mounts) {
		if m.Destination == destination {
			return m.Source
		}
	}
	return ""
}

// Dir returns the container's Dir. It is derived from the source of /etc/hosts, and is "" unless the kubelet provides
// that file.
func (b Bundle) Dir() Dir {
	uid, name := workload.SplitPodContainer(b.Says("sandbox-uid") + "." + b.Says("container-name"))
	pod, is := strings.CutSuffix(b.Source("/etc/hosts"), "/etc-hosts")
	if !is || uid == "" || filepath.Base(pod) != uid {
		return ""
	}
	return Dir(filepath.Join(pod, "drover", name))
}

// role is what the subreaper of a pod's container has to do.
type role struct {
	ID     string // of the container
	Shim   int
	Skip   bool // it is an init container, which has run in the pod's first place
	Probes workload.Probes
}

func (d Dir) role() (r role, is bool) {
	is = d != "" && readJSON(d.file(roleFile), &r) == nil
	return r, is
}

// IsReplacement reports whether the wrapper has made the Dir, for a container of a replacement pod.
func (d Dir) IsReplacement() bool { return unix.Access(d.file(roleFile), unix.F_OK) == nil }

// HasPlaceholder reports whether the container with that id was created with a placeholder process, and has not got its
// tree.
func (d Dir) HasPlaceholder(id string) bool {
	r, is := d.role()
	return is && r.ID == id && !d.runs()
}

// Waits reports whether a restored tree can still replace the placeholder.
func (d Dir) Waits() bool { return d.subreaperLives() }

// answerPod is Dir.answer for any container of a replacement pod.
func answerPod(c call) (done bool, err error) {
	id := c.id()
	bundle := c.flag("--bundle")
	if bundle == "" { // the shim runs runc in the sandbox's
		bundle = filepath.Join("..", id)
	}
	b, err := ReadBundle(bundle)
	d := b.Dir()
	if c.verb() == "create" {
		if err := errors.Join(err, d.create(b, id)); err != nil {
			return false, err
		}
	}
	r, is := d.role()
	switch {
	case !is || r.ID != id:
		if c.verb() == "start" && err != nil {
			return false, err
		}
		return false, nil
	case c.verb() == "start" && r.Skip:
		return true, d.call()
	case c.verb() == "exec" && d.subreaperLives():
		return true, c.fakeExec(r.Probes)
	}
	return d.answer(c)
}

// create makes the Dir of a container that is being created. A second attempt fails, because it could start a second
// copy of the program.
func (d Dir) create(b Bundle, id string) error {
	var all workload.Replacement
	if d == "" || json.Unmarshal([]byte(b.Annotations[workload.PodAnnotation]), &all) != nil || len(all.Placeholders) == 0 {
		return errors.New("this pod has drover's runtime class, but no processes have come for it on this node: delete it")
	}
	if err := os.MkdirAll(filepath.Dir(string(d)), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(string(d), 0o700); errors.Is(err, fs.ErrExist) {
		return errSecondCopy
	} else if err != nil {
		return err
	}
	asked, getsTree := all.Placeholders[filepath.Base(string(d))]
	return errors.Join(writeJSON(d.file(roleFile), role{id, os.Getppid(), !getsTree, asked}), os.WriteFile(d.file(ticketFile), nil, 0o600))
}

// fakeExec answers an exec of a probe or a hook with success. It refuses any other.
func (c call) fakeExec(p workload.Probes) error {
	var process struct{ Args []string }
	if err := readJSON(c.flag("--process"), &process); err != nil || !p.Has(process.Args) {
		return errors.New("this pod is moving here, and does not run yet")
	}
	cmd := exec.Command("/bin/true")
	if err := cmd.Start(); err != nil { // the shim reaps it
		return err
	}
	return os.WriteFile(c.flag("--pid-file"), []byte(strconv.Itoa(cmd.Process.Pid)), 0o600)
}

// call wakes the subreaper that waits in servePod.
func (d Dir) call() error {
	p, err := d.place()
	if err != nil || !d.subreaperLives() {
		return errNoTree
	}
	return unix.Kill(p.Subreaper, unix.SIGUSR1)
}

// Connect wakes the subreaper of a pod's container, and returns its connection, as manager.ShimDir.Await does.
func (d Dir) Connect(ctx context.Context) (*net.UnixConn, manager.ShimRequest, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		_ = d.Await(ctx) // the cause is not read if ctx has ended before
		cancel(errNoTree)
	}()
	return manager.ShimDir(d).Await(ctx, d.call)
}

// Admit lets the containers of a replacement pod start as usual from now on.
func (d Dir) Admit() error {
	pod := filepath.Dir(string(d))
	return errors.Join(durable.Write(filepath.Join(pod, Arrived), nil), durable.Sync(pod), durable.Sync(filepath.Dir(pod)))
}

// servePod is the subreaper's work for a pod's container. It creates the placeholder, and answers the kubelet's probes
// until it is woken. Then it has the tree restored, or lets an init container exit with code 0.
func (d Dir) servePod(ctx context.Context, c call, r role) error {
	called := make(chan os.Signal, 1)
	signal.Notify(called, unix.SIGUSR1)
	p, err := d.makePlaceholder(c)
	if err == nil && proc.Namespace(p.Pid, "net") != proc.Namespace(proc.ThisThread, "net") {
		_, err = probeAnswer(proc.Path(p.Pid, "ns/net"), r.Probes)
	}
	var conn *net.UnixConn
	if err = tellReady(err); err == nil {
		waiting, cancel := manager.WhileAlive(ctx, map[string]int{"shim": r.Shim, "seat": p.Pid})
		defer cancel()
		err = errs.WrapAs(errs.Aborted, wait.On(waiting, called), "wait for the processes")
	}
	if err == nil && !r.Skip {
		if conn, err = manager.ShimDir(d).Call(manager.ShimRequest{Runtime: p.Subreaper}); err == nil {
			return d.replacePlaceholder(ctx, p, conn)
		}
	}
	if p.Pid != 0 {
		_ = unix.Kill(p.Pid, unix.SIGKILL) // it is a child that has not been reaped
	}
	if err == nil {
		reap(p.Pid)
		exitAs(p.Pid, 0)
	}
	return err
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}
