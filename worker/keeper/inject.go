package keeper

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"drover/engine/inject"
	"drover/internal/errs"
	"drover/worker/host/pace"
)

// StartInjector starts the injector, `drover keeper inject`, which makes system calls inside a tree. It runs in the
// keepers' cgroup, because a worker exit or service restart must not kill it while it has a thread stopped.
func StartInjector() (i *inject.Injector, err error) {
	group, err := keepersGroup()
	if err != nil {
		return nil, err
	}
	defer group.Close()
	cmd := exec.Command("/proc/self/exe", "keeper", "inject")
	cmd.Args[0] = "drover"
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	err = pace.Normally(func() error {
		i, err = inject.Start(cmd)
		return err
	})
	return i, err
}

// runInjector is the injector's main function.
func runInjector() int {
	if err := inject.Serve(os.NewFile(inject.SocketFD, "asker")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return errs.KindOf(err).ExitCode()
	}
	return 0
}
