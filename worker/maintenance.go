package worker

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/api"
	"drover/worker/host/pace"
)

// This file runs maintenance commands on a host, each at most once.
//
// Each order has a directory, which is on disk before the command starts. A shell in a new session locks the directory
// while the command runs, and then writes the exit code there. The command therefore outlives the worker, which it may be
// upgrading, and the next worker can read its state.

// The files in an order's directory.
const (
	orderFile  = "order"
	notRunFile = "not-run" // why it was refused; empty if it was withdrawn
	outputFile = "output"
	exitFile   = "exit"
	beforeFile = "packages" // the installed packages before the command
	changeFile = "patched"
	downFile   = "shutdown" // exists if the command still ran when the host began an orderly shutdown
)

// supervise runs the command $1 and writes its exit code to $2. The command gets neither the lock, which is descriptor
// 3, nor the worker's protection from the OOM killer.
const supervise = `(echo 0 2>/dev/null >/proc/self/oom_score_adj; exec /bin/sh -c "$1" 3<&-); echo $? >"$2"; sync "$2"`

var environment = []string{
	"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive",
}

// commandRunner runs commands on one host.
type commandRunner struct {
	Dir  string // survives a reboot
	Boot string // the host's boot id
	Dpkg string // dpkg's database; "" is the host's
	// Objection returns why no command may begin now, or nil.
	Objection func() error
	// ShuttingDown reports whether the host is in an orderly shutdown.
	ShuttingDown func() bool
	Log          *slog.Logger

	mu sync.Mutex
}

// Order starts or refuses an order with a new ID, and returns the state of that ID's command.
func (r *commandRunner) Order(o api.CommandOrder) (api.CommandState, error) {
	if err := workload.ValidName("order", o.ID); err != nil {
		return api.CommandState{}, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	dir := filepath.Join(r.Dir, o.ID)
	_, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = r.decide(o, dir)
	}
	if err != nil {
		return api.CommandState{}, errs.New(errs.Failed, "take order %s: %w", o.ID, err)
	}
	st := stateOf(dir)
	if st.Phase == api.CommandExited || st.Phase == api.CommandKilled {
		st.Patched, st.Packages = r.patched(dir)
	}
	if st.Phase == api.CommandKilled {
		r.noteShutdown(dir)
		_, absent := os.Stat(filepath.Join(dir, downFile))
		st.Shutdown = absent == nil
		st.HalfInstalled = r.hasHalfInstalled()
	}
	return st, nil
}

// Close notes an orderly shutdown for a command that has not exited. Only that tells, after the next boot, a reboot that
// has cut the command short from a crash. Call it when the worker ends.
func (r *commandRunner) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	all, _ := os.ReadDir(r.Dir) // it is not there before the first order
	for _, one := range all {
		dir := filepath.Join(r.Dir, one.Name())
		if phase := stateOf(dir).Phase; phase == api.CommandRunning || phase == api.CommandKilled {
			r.noteShutdown(dir)
		}
	}
}

// noteShutdown writes downFile if the host is shutting down, in the boot in which the command of dir began.
func (r *commandRunner) noteShutdown(dir string) {
	order, _ := os.ReadFile(filepath.Join(dir, orderFile)) // without it, the command counts as failed
	if !strings.Contains(string(order), "\nboot: "+r.Boot+"\n") || !r.ShuttingDown() {
		return
	}
	if err := durable.ReplaceShared(filepath.Join(dir, downFile), nil, 0o600); err != nil {
		r.Log.Warn("cannot note a shutdown, so a maintenance's command that it ends counts as failed", "error", err)
	}
}

// decide makes the order's directory, and begins the command if it may run.
func (r *commandRunner) decide(o api.CommandOrder, dir string) error {
	files := map[string]string{orderFile: fmt.Sprintf("by: %s\nboot: %s\ncommand: %s\n", o.By, o.Boot, o.Command)}
	if o.Withdraw {
		files[notRunFile] = ""
	} else if err := r.mayBegin(o); err != nil {
		files[notRunFile] = err.Error()
	} else {
		files[beforeFile] = r.packages()
	}
	if err := durable.CreateDir(dir, files); err != nil {
		return err
	}
	if _, never := files[notRunFile]; never {
		return nil
	}
	r.Log.Warn("running a maintenance's command as root", "order", o.ID, "by", o.By, "command", o.Command)
	if err := begin(dir, o.Command); err != nil {
		return os.WriteFile(filepath.Join(dir, notRunFile), []byte(err.Error()), 0o600)
	}
	return nil
}

func (r *commandRunner) mayBegin(o api.CommandOrder) error {
	if o.Boot != r.Boot {
		return errors.New("it has booted since it was drained")
	}
	others, _ := os.ReadDir(r.Dir) // it is not there before the first order
	for _, other := range others {
		if dir := filepath.Join(r.Dir, other.Name()); locked(dir) {
			return fmt.Errorf("an earlier command still runs there, see %s", dir)
		}
	}
	return r.Objection()
}

func begin(dir, command string) error {
	lock, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return err
	}
	output, err := os.OpenFile(filepath.Join(dir, outputFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	cmd := exec.Command("/bin/sh", "-c", supervise, "drover-maintain", command, filepath.Join(dir, exitFile))
	cmd.Dir = "/"
	cmd.Env = environment
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.ExtraFiles = []*os.File{lock}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := pace.Normally(cmd.Start); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // the exit file says how it ended
	return nil
}

// locked reports whether the command of a directory may still run.
func locked(dir string) bool {
	f, err := os.Open(dir)
	if err != nil {
		return true
	}
	defer f.Close()
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

func stateOf(dir string) api.CommandState {
	switch why, err := os.ReadFile(filepath.Join(dir, notRunFile)); {
	case err == nil && len(why) == 0:
		return api.CommandState{Phase: api.CommandWithdrawn}
	case err == nil:
		return api.CommandState{Phase: api.CommandRefused, Output: string(why)}
	}
	st := api.CommandState{Phase: api.CommandRunning, Log: filepath.Join(dir, outputFile)}
	if !locked(dir) {
		st.Phase = api.CommandKilled
		text, _ := os.ReadFile(filepath.Join(dir, exitFile)) // a shell that was killed has left none
		if code, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && !byShutdown(code) {
			st.Phase = api.CommandExited
			st.Exit = code
		}
	}
	st.Output = tail(st.Log)
	return st
}

// byShutdown reports whether a shell's exit code stands for a signal with which a shutdown ends processes.
func byShutdown(code int) bool {
	signal := unix.Signal(code - 128)
	return signal == unix.SIGTERM || signal == unix.SIGHUP
}

// tail returns the end of a file, as far as it can be read.
func tail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return ""
	}
	end := make([]byte, api.MaxCommandOutput)
	n, _ := f.ReadAt(end, max(0, info.Size()-int64(len(end))))
	return strings.ToValidUTF8(string(end[:n]), "")
}
