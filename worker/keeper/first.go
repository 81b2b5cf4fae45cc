package keeper

import (
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/keeper/pid1"
)

// initFile is the path of the tree's init program. It is on the tree's own tmpfs, so it moves with the tree.
const initFile = "/dev/drover-init"

// writeInit writes initFile and makes the socket that init reads. It returns false if there is no init program for this
// architecture.
func writeInit() (bool, error) {
	program := pid1.Program()
	if program == nil {
		return false, nil
	}
	if err := os.WriteFile(initFile, program, 0o755); err != nil { //nolint:gosec // the command's user executes it
		return false, errs.New(errs.Failed, "write the program of the service's first process: %w", err)
	}
	if err := pid1.ListenForLog("/dev/log"); err != nil {
		return false, errs.New(errs.Failed, "make the service's /dev/log: %w", err)
	}
	return true, nil
}

// startUnderInit starts the command as a child and makes the calling process its init. It returns only if that fails.
func startUnderInit(path string, argv, env []string) error {
	pid, err := syscall.ForkExec(path, argv, &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setsid: true}})
	if err != nil {
		return notExecuted(path, err)
	}
	if _, err := unix.FcntlInt(pid1.LogFD, unix.F_SETFD, 0); err != nil {
		return errs.New(errs.Failed, "pass /dev/log to the service's first process: %w", err)
	}
	mask := pid1.Mask()
	if err := unix.PthreadSigmask(unix.SIG_SETMASK, &mask, nil); err != nil {
		return errs.New(errs.Failed, "block the signals of the service's first process: %w", err)
	}
	err = syscall.Exec(initFile, []string{"drover-init", strconv.Itoa(pid)}, nil)
	return errs.New(errs.Failed, "start the service's first process: %w", err)
}

// commandKilled reports whether pid, an unreaped zombie, is an init whose command died of a signal.
func commandKilled(pid int) bool {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
	return err == nil && strings.TrimSpace(string(b)) == pid1.Killed
}
