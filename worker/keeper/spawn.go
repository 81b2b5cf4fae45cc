package keeper

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/host/pace"
	"drover/worker/tree/cgroup"
)

// Group is the keepers' cgroup, next to those of the trees, so that stopping the worker's service does not kill them.
const Group = "_keepers"

// readyTime is how long a keeper may take to get ready.
const readyTime = 20 * time.Second

// Spawn creates dir, starts a keeper in it and waits until it is ready. An existing keeper is reused. binary is
// drover's executable, "" for the running one. After an error there is no keeper, but dir may remain.
func Spawn(ctx context.Context, dir Dir, c Config, binary string) (*Client, error) {
	client := &Client{Dir: dir}
	if conn, _, err := client.connect(ctx); err == nil {
		conn.Close()
		return client, nil
	}
	if err := os.MkdirAll(string(dir), 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make the keeper's directory: %w", err)
	}
	if err := writeJSON(dir.config(), c); err != nil {
		return nil, err
	}
	binary = cmp.Or(binary, "/proc/self/exe")
	if err := begin(ctx, dir, c, binary); err != nil {
		return nil, errs.Wrap(err, "start the keeper of %s", c.Workload)
	}
	return client, nil
}

func begin(ctx context.Context, dir Dir, c Config, binary string) error {
	group, err := keepersGroup()
	if err != nil {
		return err
	}
	defer group.Close()
	logFile, err := os.OpenFile(dir.Log(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer logFile.Close()
	ready, readyWrite, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()

	cmd := exec.Command(binary, "keeper", "run", string(dir))
	cmd.Args[0] = "drover"
	cmd.Env = []string{"PATH=" + pathOr(os.Getenv("PATH"))}
	cmd.Dir = "/"
	cmd.Stderr = logFile
	cmd.ExtraFiles = []*os.File{readyWrite}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	if c.Rootfs != "" {
		cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWNS
	}
	if c.Apart {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWIPC | unix.CLONE_NEWUTS
	}
	if c.Apart && !c.OwnPids { // a keeper confined by Landlock could not enter the tree's pid namespace
		err = withoutSignals(func() error { return pace.Normally(cmd.Start) })
	} else {
		err = pace.Normally(cmd.Start)
	}
	readyWrite.Close()
	if err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // reaps it, if it ends before this worker does

	said, err := awaitReady(ctx, ready)
	if err != nil {
		_ = cmd.Process.Kill()
		return errs.New(errs.Failed, "it did not get ready: %w", err).WithNext("see %s", dir.Log())
	}
	return said.err()
}

// StartBeside starts one of drover's helpers in the keepers' cgroup, so that it outlives the worker.
func StartBeside(cmd *exec.Cmd) error {
	group, err := keepersGroup()
	if err != nil {
		return err
	}
	defer group.Close()
	cmd.Args[0], cmd.Env, cmd.Dir = "drover", []string{}, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	if err := pace.Normally(cmd.Start); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // reaps it, if it ends before this worker does
	return nil
}

func pathOr(path string) string {
	if path == "" {
		return "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	}
	return path
}

func keepersGroup() (*os.File, error) {
	mount, err := cgroup.Mount()
	if err != nil {
		return nil, err
	}
	g := cgroup.For(mount, Group)
	if err := g.Make(); err != nil {
		return nil, err
	}
	return os.OpenFile(string(g), unix.O_PATH|unix.O_DIRECTORY, 0)
}

// keepersPids lists the keepers of this host, and the CRIUs that they run.
func keepersPids() ([]int, error) {
	group, err := keepersGroup()
	if err != nil {
		return nil, err
	}
	defer group.Close()
	return cgroup.Group(group.Name()).Pids()
}

// Gone waits until dir has no living keeper.
func Gone(ctx context.Context, dir Dir) error {
	f, err := os.OpenFile(dir.lock(), os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) // shared, so that other callers do not see a keeper
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
		if !wait.Sleep(ctx, 5*time.Millisecond) {
			return errs.New(errs.Timeout, "the keeper in %s did not exit", dir)
		}
	}
}
