package podman

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/host/pace"
	"drover/worker/tree/cgroup"
)

// New returns the manager. It does not check that this host has it.
func New() manager.Manager {
	var m podmanManager
	return manager.Manager{Name: workload.Podman, CgroupMark: "/libpod-", HasCommand: true, Runner: m, Mover: m, Images: m, Restorer: m, Log: m.logReader}
}

// podmanManager implements all parts of manager.Manager.
type podmanManager struct{}

// healthNote is the name of the note that has the interval of a health check whose timer Rearm has yet to start.
const healthNote = "drover-health-interval"

// podmanTime bounds a command that moves no image. It may have to wait for the lock of another container's cut-over.
const podmanTime = time.Minute

// command prepares a podman command. A dir that is not empty goes first in PATH, so that the runtime finds the CRIU
// shim. The command gets none of systemd's variables, because podman would then leave conmon in the worker's cgroup.
func (podmanManager) command(ctx context.Context, dir manager.ShimDir, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "podman", args...)
	cmd.Env = []string{"PATH=" + strings.TrimPrefix(string(dir)+":"+os.Getenv("PATH"), ":"), "HOME=" + cmp.Or(os.Getenv("HOME"), "/root")}
	for _, e := range os.Environ() {
		if strings.HasPrefix(e, "CONTAINERS_") || strings.HasPrefix(e, "TMPDIR=") {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.Dir, cmd.SysProcAttr, cmd.WaitDelay = "/", &syscall.SysProcAttr{Setsid: true}, 2*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// start starts a command without the worker's priority and OOM protection, which a restarted container would inherit.
func start(cmd *exec.Cmd) error {
	if err := pace.Normally(cmd.Start); err != nil {
		return err
	}
	_ = os.WriteFile("/proc/"+strconv.Itoa(cmd.Process.Pid)+"/oom_score_adj", []byte("0"), 0) // it may have ended
	return nil
}

// finish runs a command to its end.
func finish(cmd *exec.Cmd) error {
	var said bytes.Buffer
	cmd.Stderr = &said
	err := start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	return failure(cmd, err, said.Bytes())
}

// failure turns what a failed command has said into an error; errs.NotFound if what it was asked about is not there.
func failure(cmd *exec.Cmd, err error, said []byte) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, exec.ErrNotFound) {
		return errs.New(errs.Unavailable, "this host has no podman").WithNext("install podman 5.4 or later")
	}
	text, kind := strings.Join(strings.Fields(string(said[max(0, len(said)-1000):])), " "), errs.Failed
	for _, words := range []string{"no such container", "no such volume", "no such secret", "image not known", "network not found"} {
		if strings.Contains(text, words) {
			kind = errs.NotFound
		}
	}
	failed := errs.New(kind, "%s: %s", strings.Join(cmd.Args[:3], " "), cmp.Or(strings.TrimPrefix(text, "Error: "), err.Error()))
	host, _ := os.Hostname() // the error of a move names both hosts
	if advice := workload.TakenAddressAdvice(text, cmp.Or(host, "the host of that podman")); advice != "" {
		return failed.WithNext("%s", advice)
	}
	return failed
}

// ask runs a command and reads its answer into v, unless that is nil.
func (p podmanManager) ask(ctx context.Context, v any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, podmanTime)
	defer cancel()
	var out bytes.Buffer
	cmd := p.command(ctx, "", args...)
	cmd.Stdout = &out
	if err := finish(cmd); err != nil || v == nil {
		return err
	}
	return failure(cmd, json.Unmarshal(out.Bytes(), v), nil)
}

// inspect returns what podman says of a container, an image, a network or a volume.
func inspect[T any](ctx context.Context, kind, name string) (T, error) {
	var one [1]T
	err := podmanManager{}.ask(ctx, &one, kind, "inspect", "--", name)
	return one[0], err
}

// podmanContainer is what drover reads of `podman container inspect`.
type podmanContainer struct {
	ID, Name, Image, Pod, StaticDir, OCIRuntime, ProcessLabel, AppArmorProfile string

	RestartCount int
	Dependencies []string
	State        struct {
		Status                                    string
		Running, Paused, StoppedByUser, OOMKilled bool
		Pid, ConmonPid, ExitCode                  int
		FinishedAt                                time.Time
	}
	GraphDriver struct{ Data struct{ UpperDir string } }
	Mounts      []struct{ Type, Name, Source string }
	Config      struct {
		secretUse
		Tty, SystemdMode             bool
		Timeout, StopTimeout         int
		StopSignal                   manager.StopSignal
		Labels                       map[string]string
		StartupHealthCheck           *struct{}
		SdNotifyMode, SdNotifySocket string
		HealthcheckOnFailureAction   string
	}
	HostConfig struct {
		NetworkMode, CgroupManager string
		ContainerIDFile            string
		Privileged, AutoRemove     bool
		LogConfig                  struct{ Type, Path string }
		RestartPolicy              manager.RestartPolicy
	}
	NetworkSettings struct {
		Ports    map[string][]manager.PortBinding
		Networks map[string]struct{}
	}
}

func (i podmanContainer) container() manager.Container {
	c := manager.Container{
		ID: i.ID, Name: i.Name, Image: i.Image, Runtime: i.OCIRuntime, Bundle: i.StaticDir, Layer: i.GraphDriver.Data.UpperDir,
		Shm: filepath.Join(i.StaticDir, "shm"), IDFile: i.HostConfig.ContainerIDFile,
		Restart:  strings.Replace(i.HostConfig.RestartPolicy.Name, "unless-stopped", "always", 1),
		Restarts: i.RestartCount, StoppedByUser: i.State.StoppedByUser, Finished: i.State.FinishedAt,
		ExitCode: i.State.ExitCode, OutOfMemory: i.State.OOMKilled, AutoRemove: i.HostConfig.AutoRemove,
		StopSignal: i.Config.StopSignal, StopTimeout: time.Duration(i.Config.StopTimeout) * time.Second,
	}
	if i.State.Running || i.State.Paused || i.runsUnnoted() {
		c.Pid, c.Monitor = i.State.Pid, i.State.ConmonPid
	}
	if log := i.HostConfig.LogConfig.Path; filepath.Dir(log) == i.StaticDir {
		c.Log = log
	}
	return c
}

// Inspect implements manager.Runner.
func (podmanManager) Inspect(ctx context.Context, name string) (manager.Container, error) {
	i, err := inspect[podmanContainer](ctx, "container", name)
	if manager.IsMissing(err) {
		err = errs.New(errs.NotFound, "root's podman has no container %s on this host", name).WithNext("list them with `podman ps`")
	}
	return i.container(), err
}

// update changes a container's option. It never interrupts the command, and does not start while a dead worker's
// command still runs, which could otherwise take effect last.
func (p podmanManager) update(ctx context.Context, i podmanContainer, option string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), podmanTime)
	defer cancel()
	lock, err := lockDir(ctx, i.StaticDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	cmd := p.command(ctx, "", "container", "update", option, i.ID)
	cmd.Stdin = lock
	return finish(cmd)
}

// lockDir locks a directory. A command that gets the file as its standard input holds the lock until it ends.
func lockDir(ctx context.Context, path string) (*os.File, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if !wait.Until(ctx, 10*time.Millisecond, func() bool { return syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil }) {
		dir.Close()
		return nil, errs.New(errs.Timeout, "an earlier command of podman has not ended").WithNext("see who has %s open", path)
	}
	return dir, nil
}

// Disarm implements manager.Runner.
func (p podmanManager) Disarm(ctx context.Context, id string) error {
	i, err := inspect[podmanContainer](ctx, "container", id)
	if manager.IsMissing(err) {
		return nil
	}
	policy := i.HostConfig.RestartPolicy
	if err != nil || policy.Name == "" || policy.Name == "no" {
		return err
	}
	if err := manager.WriteNote(i.StaticDir, manager.PolicyNote, policy.String()); err != nil {
		return err
	}
	return p.update(ctx, i, "--restart=no")
}

// Rearm implements manager.Runner.
func (p podmanManager) Rearm(ctx context.Context, id string) (string, error) {
	i, err := inspect[podmanContainer](ctx, "container", id)
	if manager.IsMissing(err) {
		deleteOrphan(ctx, id)
		return "no", nil
	} else if err != nil {
		return "", err
	}
	if err := p.unblock(ctx, i.container()); err != nil {
		return "", err
	}
	if i.State.Status == "initialized" && i.isHalfway() && !i.runsUnnoted() { // podman has missed its end too, and could not update it
		if err := p.Stop(ctx, id); err != nil {
			return "", err
		}
	}
	restart, err := manager.RestorePolicy(i.StaticDir, i.State.StoppedByUser, func(policy string) error { return p.update(ctx, i, "--restart="+policy) })
	return restart, errors.Join(err, p.startHealthTimer(ctx, i))
}

// startHealthTimer starts the timer that a restore leaves out. podman makes one when the interval changes.
func (p podmanManager) startHealthTimer(ctx context.Context, i podmanContainer) error {
	interval, err := manager.ReadNote(i.StaticDir, healthNote)
	if err != nil || interval == "" {
		return err
	}
	for _, text := range []string{interval + "1s", interval} {
		if err := p.update(ctx, i, "--health-interval="+text); err != nil {
			return err
		}
	}
	return os.Remove(filepath.Join(i.StaticDir, healthNote))
}

type podmanImage struct {
	ManifestType string
	Size         int64
}

// HasImage implements manager.Images.
func (podmanManager) HasImage(ctx context.Context, id string) (bool, error) {
	_, err := inspect[podmanImage](ctx, "image", id)
	if manager.IsMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// SaveImage implements manager.Images. The archive is of the image's own format: converting it may change its id.
func (p podmanManager) SaveImage(ctx context.Context, id string, to io.Writer) error {
	image, err := inspect[podmanImage](ctx, "image", id)
	if err != nil {
		return err
	}
	cmd := p.command(ctx, "", "image", "save", "--quiet", id)
	if strings.Contains(image.ManifestType, ".oci.") {
		cmd.Args = append(cmd.Args, "--format=oci-archive", "--uncompressed")
	}
	cmd.Stdout = to
	return finish(cmd)
}

// LoadImage implements manager.Images.
func (p podmanManager) LoadImage(ctx context.Context, id string, from io.Reader) error {
	cmd := p.command(ctx, "", "image", "load", "--quiet")
	cmd.Stdin = from
	if err := finish(cmd); err != nil {
		return err
	}
	return manager.ImageLoaded(ctx, p, id)
}

// inUnit makes a command start as if by the unit, so that podman leaves the monitor in that cgroup. The caller closes
// the file, which is nil without a unit, once the command has started.
func inUnit(cmd *exec.Cmd, u workerapi.ContainerUnit) (group *os.File, err error) {
	if u.Name == "" {
		return group, nil
	}
	mount, err := cgroup.Mount()
	if err == nil {
		err = cgroup.Group(mount + u.Cgroup).Make()
	}
	if err == nil {
		group, err = os.Open(mount + u.Cgroup)
	}
	if err != nil {
		return nil, err
	}
	cmd.Env = append(cmd.Env, "INVOCATION_ID=drover")
	cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(group.Fd())
	return group, nil
}
