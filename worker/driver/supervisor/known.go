package supervisor

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/tree/cgroup"
)

// others lists the managers that drover cannot disarm, by the name of their supervising process.
var others = []struct{ process, manager, stop string }{
	{"conmon", "podman", ""},
	{"containerd-shim", "containerd", "ctr task kill CONTAINER"},
	{"dockerd", "docker", ""},
	{"supervisord", "supervisord", "supervisorctl stop PROGRAM"},
	{"runsv", "runit", "sv down SERVICE"},
	{"s6-supervise", "s6", "s6-svc -d SERVICEDIR"},
	{"supervise-daemon", "OpenRC's supervise-daemon", "rc-service SERVICE stop"},
	{"supervise", "daemontools", "svc -d SERVICEDIR"},
}

// groups lists the prefixes of cgroup names by which the trees of container managers are recognised.
var groups = []struct{ part, manager, stop string }{
	{"libpod", "podman", ""},
	{"docker", "docker", ""},
	{"kubepods", "Kubernetes", ""},
	{"cri-containerd", "containerd", "crictl stop CONTAINER"},
	{"crio", "CRI-O", "crictl stop CONTAINER"},
}

// launchers start a program once and never restart it.
var launchers = []string{
	"sh", "bash", "dash", "ash", "zsh", "ksh", "mksh", "fish", "csh", "tcsh", "busybox", "su", "sudo", "doas", "runuser", "login", "sshd", "sshd-session",
	"tmux", "tmux: server", "screen", "script", "nohup", "setsid", "unshare", "nsenter", "tini", "dumb-init",
}

// Watch describes what supervises a tree.
type Watch struct {
	Service Service  // the service that drover can disarm, zero if there is none
	Starts  []string // units that systemd starts when the service ends; drover cannot prevent that
	// Bound are the active units that systemd stops when the service ends, for whatever reason.
	Bound []string
	// Triggers are units that start the service: sockets, timers and the like.
	Triggers []string
	// Sandbox lists the unit lines that would turn off the service's private mount namespace.
	Sandbox []string
	// Hardening lists the settings that confine the service.
	Hardening []string
	// Boots says that a boot starts the service.
	Boots bool
	// Dirs are the directories that systemd makes for the service.
	Dirs []string
	// PidFile is the service's PIDFile=.
	PidFile string
	// Command is the service's ExecStart=.
	Command string
	// Parent names a living process that started the tree and may restart it, or is "".
	Parent    string
	ParentPid int
}

// Of returns what supervises the tree with that root. It fails with errs.Refused for a manager that cannot be disarmed.
func Of(ctx context.Context, root int) (Watch, error) {
	line, err := ancestors(root)
	if err != nil {
		return Watch{}, err
	}
	if p, err := proc.Stat(root); err == nil && p.Comm == "conmon" { // the main process of a container's unit
		return Watch{}, foreign(root, workload.Podman, "")
	}
	path, err := cgroup.Of(strconv.Itoa(root))
	if err != nil {
		return Watch{}, err
	}
	for part := range strings.SplitSeq(path, "/") {
		for _, g := range groups {
			if strings.HasPrefix(part, g.part) && !strings.HasSuffix(part, ".service") {
				return Watch{}, foreign(root, g.manager, g.stop)
			}
		}
	}
	for _, p := range line {
		for _, o := range others {
			if slices.Contains(names(p), o.process) {
				return Watch{}, foreign(root, o.manager, o.stop)
			}
		}
	}
	if _, inner, ok := strings.Cut(path, "/user@"); ok && strings.Count(inner, ".service") > 1 {
		return Watch{}, foreign(root, "a user's own systemd", "systemctl --user stop UNIT")
	}
	if Booted() {
		if w, err := ofSystemd(ctx, root); err != nil || w.Service != (Service{}) {
			return w, err
		}
	}
	if len(line) == 0 || slices.Contains(launchers, line[0].Comm) || line[0].Comm == "systemd" || isKeeper(line[0]) {
		return Watch{}, nil
	}
	return Watch{Parent: line[0].Comm, ParentPid: line[0].Pid}, nil
}

func foreign(root int, manager, stop string) error {
	if HasManager(manager) {
		return errs.New(errs.Refused, "process %d is looked after by %s, which would start it again when it has moved away", root, manager).
			WithNext("adopt its container, with --container %s:NAME", manager)
	}
	if manager == "Kubernetes" {
		return errs.New(errs.Refused, "process %d belongs to a pod", root).WithNext("kubectl drover migrate POD moves that; see docs/kubernetes.md")
	}
	return errs.New(errs.Refused, "process %d is looked after by %s, which would start it again when it has moved away", root, manager).
		WithNext("stop it there (%s), and start its program with `drover run NAME -- COMMAND`, or as a service of systemd", stop)
}

// ancestors returns the living parents of a process, the nearest first, without the host's init.
func ancestors(pid int) (line []proc.Process, err error) {
	p, err := proc.Stat(pid)
	if err != nil {
		return nil, errs.New(errs.NotFound, "look at process %d: %w", pid, err)
	}
	for p.Parent > 1 && len(line) < 1000 {
		if p, err = proc.Stat(p.Parent); err != nil { // it has just ended
			return line, nil //nolint:nilerr // and looks after nobody
		}
		line = append(line, p)
	}
	return line, nil
}

// names returns what a process may be known by: its own name, and for a script its file's.
func names(p proc.Process) []string {
	all := []string{p.Comm}
	b, _ := proc.Head(p.Pid, "cmdline")
	if len(b) == 0 { // it has ended, or is becoming another program
		return all
	}
	args := strings.Split(string(b), "\x00")
	for _, a := range args[:min(2, len(args))] {
		all = append(all, filepath.Base(a))
	}
	return all
}

// isKeeper reports whether a process is drover's keeper, which has rebuilt the tree.
func isKeeper(p proc.Process) bool {
	all := names(p)
	return len(all) == 3 && all[1] == "drover" && all[2] == "keeper"
}

// ofSystemd finds the service whose main process is in the tree.
func ofSystemd(ctx context.Context, root int) (w Watch, err error) {
	c, err := connect(ctx)
	if err != nil {
		return w, err
	}
	defer c.Close()
	name, err := c.GetUnitNameByPID(ctx, uint32(root)) //nolint:gosec // a pid is positive
	if err != nil || !strings.HasSuffix(name, ".service") {
		return w, nil // the process belongs to no service
	}
	u, err := inspectUnit(ctx, c, name)
	if err != nil || u.main != 0 && !within(u.main, root) {
		return w, err
	}
	bound, err := dependents(ctx, c, u.name, "BoundBy")
	return Watch{
		Service: Systemd(u.name), Starts: u.started, Triggers: u.triggers, Sandbox: u.sandbox, Hardening: u.hardening, Dirs: u.dirs, Boots: u.boots(ctx, c),
		Command: u.command, PidFile: u.pidFile, Bound: bound,
	}, err
}
