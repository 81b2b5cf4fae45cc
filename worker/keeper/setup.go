package keeper

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/engine/iouring"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/worker/host/accounts"
	"drover/worker/keeper/pid1"
)

// Descriptors of the setup stage.
const (
	statusFD = 3 // pipe to the keeper: an error as JSON, or EOF after a successful exec
	planFD   = pid1.LogFD
	netFD    = 5 // the tree's network namespace, if it has one of its own
)

// failure is what the setup stage writes to its status pipe.
type failure struct {
	Kind string `json:"kind"`
	Msg  string `json:"msg"`
	Next string `json:"next,omitempty"`
}

// setup runs as pid 1 of the tree's pid namespace and executes the command or its init. It never returns. It must run
// locked to the main thread, because namespaces and credentials are per thread.
func setup() {
	err := becomeCommand()
	f := failure{Kind: errs.KindOf(err).String(), Msg: err.Error(), Next: errs.NextOf(err)}
	_ = json.NewEncoder(os.NewFile(statusFD, "status")).Encode(f)
	os.Exit(1) //nolint:forbidigo // this process has no main to return to
}

func becomeCommand() error {
	var p plan
	file := os.NewFile(planFD, "plan")
	if err := json.NewDecoder(io.LimitReader(file, maxPacket)).Decode(&p); err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}
	defer file.Close() // not earlier: it reserves the number pid1.LogFD
	unix.CloseOnExec(statusFD)
	uid, gid, err := accounts.NumericIDs(p.Spec.User)
	if err != nil {
		return err
	}
	if p.NetNS {
		if err := unix.Setns(netFD, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the service's network namespace: %w", err)
		}
		unix.Close(netFD)
	}
	if err := unix.Sethostname([]byte(p.Spec.Name)); err != nil {
		return fmt.Errorf("set the host name: %w", err)
	}
	if err := ownOOMScore("/proc/self/oom_score_adj"); err != nil {
		return err
	}
	if err := taskstate.OwnKeyring(); err != nil {
		return err
	}
	unix.Umask(0)
	if err := buildMounts(p); err != nil {
		return err
	}
	if err := nameHost(p.Spec); err != nil {
		return err
	}
	if err := openStreams(); err != nil {
		return err
	}
	unix.Umask(0o022)
	if err := enterDir(p.Spec.Dir); err != nil {
		return err
	}
	hasInit := false
	if p.Spec.Init {
		if hasInit, err = writeInit(); err != nil {
			return err
		}
	}
	if p.Spec.NoIOUring {
		if err := iouring.SwitchOff(); err != nil {
			return fmt.Errorf("switch io_uring off: %w", err)
		}
	}
	env := environ(p.Spec.Env)
	// Look the command up as its user, so that files it may not execute are skipped, as in a shell.
	if err := dropTo(uid, gid, p.Groups); err != nil {
		return err
	}
	path, err := lookUp(p.Spec.Command[0], valueOf(env, "PATH"))
	if err != nil {
		return err
	}
	if err := defaultSignals(); err != nil {
		return err
	}
	if err := unix.CloseRange(statusFD, ^uint(0), unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("close what the command does not inherit: %w", err)
	}
	if hasInit {
		return startUnderInit(path, p.Spec.Command, env)
	}
	return notExecuted(path, syscall.Exec(path, p.Spec.Command, env))
}

func notExecuted(path string, err error) error {
	return errs.New(errs.Refused, "cannot execute %s: %w", path, err).WithNext("see that it is an executable for this machine and that its interpreter is in the root")
}

// tmpHint returns advice for a missing path below /tmp, and "" for others.
func tmpHint(path string) string {
	if !strings.HasPrefix(path, "/tmp/") {
		return ""
	}
	return "; a service has its own /tmp unless it is run with --tmp host"
}

func enterDir(dir string) error {
	dir = cmp.Or(dir, "/")
	if err := os.Chdir(dir); err != nil {
		return errs.New(errs.NotFound, "working directory %s cannot be entered: %w", dir, errors.Unwrap(err)).WithNext("the directory must exist inside the root%s", tmpHint(dir))
	}
	return nil
}

// dropTo switches from root to the given ids. The uid must change last.
func dropTo(uid, gid int, groups []int) error {
	if err := syscall.Setgroups(groups); err != nil {
		return fmt.Errorf("set supplementary groups: %w", err)
	}
	if err := syscall.Setgid(gid); err != nil {
		return fmt.Errorf("become group %d: %w", gid, err)
	}
	if err := syscall.Setuid(uid); err != nil {
		return fmt.Errorf("become user %d: %w", uid, err)
	}
	return nil
}

// lookUp finds a command as execvp does, inside the root.
func lookUp(name, path string) (string, error) {
	candidates := []string{name}
	if !strings.Contains(name, "/") {
		candidates = nil
		for _, dir := range filepath.SplitList(path) {
			candidates = append(candidates, filepath.Join("/", dir, name))
		}
	}
	why := fs.ErrNotExist
	for _, c := range candidates {
		info, err := os.Stat(c)
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENOTDIR):
			continue
		case err != nil:
			why = errors.Unwrap(err)
		case info.Mode() == 0 && info.Size() == 0: // a stub for another workload's copied program
			continue
		case info.IsDir():
			why = unix.EISDIR
		case unix.Access(c, unix.X_OK) != nil:
			why = unix.EACCES
		default:
			return c, nil
		}
	}
	if errors.Is(why, fs.ErrNotExist) && strings.Contains(name, "/") {
		return "", errs.New(errs.NotFound, "command %s is not there", name).WithNext("it must exist inside the root%s", tmpHint(name))
	}
	if errors.Is(why, fs.ErrNotExist) {
		return "", errs.New(errs.NotFound, "command %s is not there", name).WithNext("it is looked up inside the root, in PATH=%s", path)
	}
	return "", errs.New(errs.Refused, "command %s cannot be executed: %w", name, why)
}

// ownOOMScore resets a negative OOM score inherited from the worker's unit (OOMScoreAdjust=). Otherwise the OOM killer
// would spare an oversized tree and kill others, on every host it moves to. A positive score is deliberate and stays.
func ownOOMScore(file string) error {
	b, err := os.ReadFile(file)
	if err == nil && strings.HasPrefix(string(b), "-") {
		err = os.WriteFile(file, []byte("0"), 0) // the file exists, so no mode is needed
	}
	if err != nil {
		return fmt.Errorf("reset the service's OOM score: %w", err)
	}
	return nil
}
