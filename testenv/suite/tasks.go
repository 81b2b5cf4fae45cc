package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/built"
	"drover/testenv/host"
)

// task is a process that passes or fails as one: a test on hosts, or a command line of a job.
type task struct {
	name   string
	again  string    // the command line that repeats it
	advice string    // what else to say when it has failed; may be ""
	alone  bool      // nothing may run beside it
	test   *hostTest // nil for a command line, which is again
	echo   bool      // its output is printed as it comes
}

// runTasks runs the tasks in their order, some side by side, and then those that need the machine to themselves.
func runTasks(ctx context.Context, r *results, tasks []task, parallel int) error {
	scratch, err := makeScratch()
	if err != nil {
		return err
	}
	defer setenv(built.DirEnv, cmp.Or(os.Getenv(built.DirEnv), filepath.Join(scratch, "programs")))()
	// Go's builds, t.TempDir and virtual machines keep their files there, and leave them behind when they are killed.
	defer setenv("GOTMPDIR", scratch)()

	run := func(t task) { t.run(ctx, r) }
	each(ctx, filter(tasks, func(t task) bool { return !t.alone }), parallel, run)
	each(ctx, filter(tasks, func(t task) bool { return t.alone }), 1, run)
	return errors.Join(ctx.Err(), sweep(ctx), removeScratch(scratch))
}

// setenv sets a variable for all processes that start until restore is called.
func setenv(name, value string) (restore func()) {
	before := os.Getenv(name)
	_ = os.Setenv(name, value) // it fails only for a malformed name
	return func() { _ = os.Setenv(name, before) }
}

// sweep removes the beds of tests that were killed.
func sweep(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return nil
	}
	return host.Sweep(context.WithoutCancel(ctx))
}

// makeScratch makes a temporary folder. Its name is short because the path of a Unix socket may have 107 bytes.
func makeScratch() (string, error) {
	for i := 0; ; i++ {
		dir := filepath.Join(os.TempDir(), fmt.Sprint("d", i))
		err := os.Mkdir(dir, 0o755)
		if err == nil {
			return dir, nil
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", errs.New(errs.Failed, "make the tests' temporary folder: %w", err)
		}
	}
}

// removeScratch first detaches what killed tests have left mounted, so that it removes no file that lives elsewhere.
func removeScratch(dir string) error {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return err
	}
	for _, line := range slices.Backward(strings.Split(string(mounts), "\n")) {
		fields := strings.Fields(line)
		if len(fields) < 2 || !strings.HasPrefix(fields[1], dir+"/") {
			continue
		}
		if err := unix.Unmount(fields[1], unix.MNT_DETACH); err != nil {
			return errs.New(errs.Failed, "unmount %s: %w", fields[1], err).WithNext("unmount it, and remove %s", dir)
		}
	}
	return os.RemoveAll(dir)
}

// run gives the task's outcome to the results. An interrupted task has none.
func (t task) run(ctx context.Context, r *results) {
	var said bytes.Buffer
	outputs := []io.Writer{&said}
	if t.echo {
		outputs = append(outputs, r.out)
	}
	log, err := os.Create(r.logFile(t.name))
	if err != nil {
		r.fail(failure{name: t.name, again: t.again}, 0, err.Error())
		return
	}
	defer log.Close()
	if t.test == nil {
		r.print("=== %s: %s\n", t.name, t.again)
	}

	took, err := t.execute(ctx, io.MultiWriter(append(outputs, log)...))
	if err == nil {
		err = t.checkComplete(said.String())
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		err = errors.Join(err, sweep(ctx)) // its bed would burden the tests that follow
		r.fail(failure{name: t.name, again: t.again, advice: t.advice, log: log.Name()}, took.Seconds(), said.String()+err.Error())
	default:
		r.pass(t.name, took.Seconds())
		r.ok(t.name, took.Seconds())
		if t.test != nil { // jobs print tables and figures that are worth keeping
			os.Remove(log.Name())
		}
	}
}

// execute runs the task's process in a group of its own. Its time does not count the build of a test binary.
func (t task) execute(ctx context.Context, out io.Writer) (time.Duration, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", "exec env "+t.again)
	cmd.Env = append(os.Environ(), built.DirEnv+"=") // as when somebody types the line
	if t.test != nil {
		var err error
		cmd, err = t.test.command(ctx)
		if err != nil {
			return 0, err
		}
	}
	cmd.Stdout = out
	cmd.Stderr = out
	cmd.WaitDelay = time.Minute
	// `go test` passes no signal on to its tests, so the whole group gets them. SIGTERM follows SIGINT, because a script's
	// background jobs ignore that.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	var terminate *time.Timer
	cmd.Cancel = func() error {
		terminate = time.AfterFunc(2*time.Second, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) })
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
	}
	began := time.Now()
	err := cmd.Run()
	if terminate != nil {
		terminate.Stop()
	}
	if err != nil && cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // a test that has crashed or was killed leaves its children
	}
	return time.Since(began), err
}

var skipped = regexp.MustCompile(`(?m)^\s*--- SKIP: `)

// checkComplete fails if the output of a task that has exited with 0 shows that its tests have not all run.
func (t task) checkComplete(said string) error {
	switch {
	case skipped.MatchString(said):
		return errors.New("a test was skipped")
	case t.test != nil && !strings.Contains(said, "--- PASS: "+t.test.name+" ("):
		return errors.New("the test has not run to its end")
	case t.test == nil && strings.Contains(said, "no tests to run"):
		return errors.New("no test has run")
	}
	return nil
}

// each calls f with the items in their order, n at once, until ctx ends.
func each[T any](ctx context.Context, items []T, n int, f func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, n)
	for _, item := range items {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
	running.Wait()
}
