package host

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"time"

	"drover/internal/errs"
)

// Command returns a command that runs in the host, as root in /, until ctx ends. It inherits only the Cmd's standard
// input, output and error. Env holds the host's environment; append to it instead of replacing it. ExtraFiles and Dir
// have no effect.
//
// Cmd.Process is a proxy outside the host that forwards signals and the exit status. Use Start for a process that will
// be dumped, because a command's open files may be outside the host.
func (h *Host) Command(ctx context.Context, argv ...string) *exec.Cmd {
	return h.doorway(ctx, errand{Argv: argv})
}

// Run runs a command in the host and returns its standard output; the error carries what it wrote to standard error.
func (h *Host) Run(ctx context.Context, argv ...string) (string, error) {
	cmd := h.Command(ctx, argv...)
	var out, complaint strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &complaint
	if err := cmd.Run(); err != nil {
		return out.String(), errs.New(errs.Failed, "%s on host %s: %w: %s", argv[0], h.Name, err, strings.TrimSpace(complaint.String()))
	}
	return out.String(), nil
}

func (h *Host) doorway(ctx context.Context, e errand) *exec.Cmd {
	e.Pid, e.Cgroup = h.Pid(), string(h.cgroup.child("system"))
	say, err := json.Marshal(e)
	cmd := exec.CommandContext(ctx, "/proc/self/exe", string(say))
	cmd.Err = err
	if err == nil && !h.Up() {
		cmd.Err = errs.New(errs.Unavailable, "host %s is down", h.Name).WithNext("boot it")
	}
	cmd.Args[0] = enterName
	cmd.WaitDelay = 5 * time.Second // for what a killed command's children still hold open
	cmd.Env = []string{"PATH=" + Path, "HOME=/root", "USER=root", "LANG=C.UTF-8"}
	if term := os.Getenv("TERM"); term != "" {
		cmd.Env = append(cmd.Env, "TERM="+term)
	}
	return cmd
}
