package execs

import (
	"context"
	"encoding/json"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
)

// plan tells the reaper and the command's process what to do.
type plan struct {
	Workload   string
	TreeCgroup string
	Groups     groups

	Command  []string
	Copy     *workerapi.Copy
	Env      []string
	Dir      string
	Terminal bool

	UID, GID          int
	GIDs              []int
	Bounding, Ambient uint64 // capabilities
	NoNewPrivs        bool
	Umask             int
	OOMScore          string
	Rlimits           []unix.Rlimit // by resource
}

// newPlan reads from the tree's root what a command inherits, and applies the request to it.
func newPlan(ctx context.Context, t Tree, req workerapi.ExecRequest) (plan, error) {
	status, err := proc.ReadStatus(t.Pid)
	if err != nil {
		return plan{}, err
	}
	umask, _ := strconv.ParseInt(status.First("Umask"), 8, 0)
	score, _ := os.ReadFile(proc.Path(t.Pid, "oom_score_adj")) // the caller notices a tree that has ended
	p := plan{
		Workload: t.Name, TreeCgroup: t.Cgroup, Command: req.Command, Copy: req.Copy, Dir: req.Dir, Terminal: req.Terminal != nil,
		UID: status.Last("Uid"), GID: status.Last("Gid"), Bounding: status.Bits("CapBnd"), Ambient: status.Bits("CapAmb"),
		NoNewPrivs: status.Int("NoNewPrivs") == 1, Umask: int(umask), OOMScore: string(score), Rlimits: rlimitsOf(t.Pid),
	}
	for _, word := range status.Words("Groups") {
		if gid, err := strconv.Atoi(word); err == nil {
			p.GIDs = append(p.GIDs, gid)
		}
	}
	if proc.Namespace(t.Pid, "user") != proc.Namespace(proc.ThisThread, "user") {
		// A multithreaded program cannot enter the tree's user namespace, and outside the namespace the tree's
		// capabilities would apply to the whole host.
		if p.Bounding, p.Ambient = 0, 0; req.User != "" {
			return p, errs.New(errs.Refused, "service %s has a user namespace, so commands run only as its own user", t.Name).WithNext("leave out --user")
		}
	}
	inherited, named := environOf(t.Pid), []string(nil)
	if req.User != "" {
		a, err := accounts.ResolveUser(ctx, rootOf(t.Pid), req.User)
		if err != nil {
			return p, err
		}
		if min(a.UID, a.GID) < 0 || max(a.UID, a.GID) >= math.MaxUint32 {
			return p, errs.New(errs.Invalid, "user %.100q has an ID that is out of range", req.User)
		}
		if a.UID != p.UID {
			if p.Ambient = 0; p.UID != 0 { // a process can rewrite its environment, and must not steer another user's command
				inherited = nil
			}
		}
		p.UID, p.GID, p.GIDs, named = a.UID, a.GID, a.Groups, a.Env
	}
	p.Env = environment(p.UID, slices.Concat(inherited, t.Env, named), req.Env)
	return p, nil
}

// rootOf returns the path of a process's root, "/" if that is this host's.
func rootOf(pid int) string {
	ours, err1 := os.Stat("/")
	its, err2 := os.Stat(proc.Path(pid, "root"))
	if err1 == nil && err2 == nil && os.SameFile(ours, its) {
		return "/"
	}
	return proc.Path(pid, "root")
}

// environOf returns the environment that a process was started with. A server that sets its title overwrites some of it.
func environOf(pid int) []string {
	text, _ := os.ReadFile(proc.Path(pid, "environ")) // the caller notices a tree that has ended
	return strings.Split(string(text), "\x00")
}

// managersOwn are the variables by which systemd speaks to a service's main process, and to no other.
var managersOwn = []string{"NOTIFY_SOCKET", "LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES", "WATCHDOG_PID", "WATCHDOG_USEC", "JOURNAL_STREAM"}

// environment joins defaults, the tree's variables and those that were asked for. The last value of each counts.
func environment(uid int, inherited, asked []string) (all []string) {
	defaults := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/"}
	if uid == 0 {
		defaults[1] = "HOME=/root"
	}
	inherited = slices.DeleteFunc(slices.Clone(inherited), func(v string) bool {
		key, _, has := strings.Cut(v, "=")
		return !has || key == "" || strings.Contains(key, " ") || slices.Contains(managersOwn, key)
	})
	at := map[string]int{}
	for _, v := range slices.Concat(defaults, inherited, asked) {
		key, _, _ := strings.Cut(v, "=")
		if i, known := at[key]; known {
			all[i] = v
		} else {
			at[key], all = len(all), append(all, v)
		}
	}
	return all
}

// rlimitsOf returns a process's resource limits. It reads them as text, because prlimit(2) needs CAP_SYS_RESOURCE.
func rlimitsOf(pid int) (all []unix.Rlimit) {
	const nameWidth = 26
	value := func(word string) uint64 {
		if n, err := strconv.ParseUint(word, 10, 64); err == nil {
			return n
		}
		return unix.RLIM_INFINITY
	}
	text, _ := os.ReadFile(proc.Path(pid, "limits")) // the caller notices a tree that has ended
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line[min(nameWidth, len(line)):]); strings.HasPrefix(line, "Max ") && len(words) >= 2 {
			all = append(all, unix.Rlimit{Cur: value(words[0]), Max: value(words[1])})
		}
	}
	return all
}

// file returns a memfd that holds the plan as JSON. As command-line arguments, the plan's secrets would show in the
// process list.
func (p plan) file() (*os.File, error) {
	fd, err := unix.MemfdCreate("drover-exec", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "plan")
	if err := json.NewEncoder(f).Encode(p); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func readPlan(f *os.File) (p plan, err error) {
	err = json.NewDecoder(io.NewSectionReader(f, 0, math.MaxInt64)).Decode(&p)
	return p, err
}
