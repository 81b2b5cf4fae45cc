package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/internal/hooks/treestate"
)

const (
	mebibyte      = 1 << 20
	ghostDefault  = mebibyte // CRIU's own limit on the size of a deleted file
	ghostMost     = treestate.MostDeleted
	namesInDetail = 5 // how many names a finding lists
)

// findings collects one host's findings.
type findings struct {
	host string
	list []workerapi.Finding
}

func (f *findings) ok(check, format string, args ...any) {
	f.list = append(f.list, workerapi.Finding{Check: check, Host: f.host, Verdict: workerapi.Go, Detail: fmt.Sprintf(format, args...)})
}

func (f *findings) flag(check, flag, format string, args ...any) {
	f.list = append(f.list, workerapi.Finding{Check: check, Host: f.host, Verdict: workerapi.GoWithFlag, Flag: flag, Detail: fmt.Sprintf(format, args...)})
}

func (f *findings) no(check, fix, format string, args ...any) {
	f.list = append(f.list, workerapi.Finding{Check: check, Host: f.host, Verdict: workerapi.NoGo, Mend: fix, Detail: fmt.Sprintf(format, args...)})
}

// warn adds a warning, which does not prevent the move.
func (f *findings) warn(check, fix, format string, args ...any) {
	f.list = append(f.list, workerapi.Finding{
		Check: check, Host: f.host, Verdict: workerapi.Go, Grade: workerapi.Warning, Mend: fix, Detail: fmt.Sprintf(format, args...),
	})
}

// judgeSource returns the options that CRIU needs for the tree, and findings for what it cannot dump.
func judgeSource(inv workerapi.Inventory, s seen) (engine.Options, []workerapi.Finding) {
	f := &findings{host: inv.Host}
	var o engine.Options
	judgeWorker(f, s.caps)
	judgeProcesses(f, inv, s)
	judgeDescriptors(f, s)
	o.Outlets = s.outlets
	o.Tuns, o.Service, o.Seated, o.PidNS = len(s.tuns) > 0, s.service, s.seated, s.pidNS
	judgeTerminals(f, &o, inv, s)
	judgeConnections(f, &o, inv, s)
	judgeUnixStaying(f, inv, s)
	judgeHostMemory(f, &o, inv, s)
	judgeIPC(f, &o, s.ipc)
	judgeLostFiles(f, &o, s)
	o.GhostLimit = max(o.GhostLimit, judgeOwnPrograms(f, inv, s))
	judgeFragile(f, s)
	judgeLocks(f, s)
	if len(s.locks) > 0 {
		o.FileLocks = true
		f.flag("locks", "--file-locks", "file locks are held by %s", who(s.locks))
	}
	if len(s.shadowStacks) > 0 {
		o.ShadowStack = true
		f.ok("memory", "all of it goes through images, which takes longer in the freeze: a shadow stack is used by %s", who(s.shadowStacks))
	}
	if len(f.list) == 0 {
		f.ok("tree", "%d processes: nothing in the way of a dump", len(inv.Processes))
	}
	return o, f.list
}

func judgeProcesses(f *findings, inv workerapi.Inventory, s seen) {
	if s.kernelThread {
		f.no("processes", "choose a user process", "it is a kernel thread")
	}
	if inv.Truncated {
		f.no("processes", "move its parts as workloads of their own", "the tree has more processes, files or ports than can be looked at (%d, %d, %d)",
			maxProcesses, maxFiles, maxListeners)
	}
	judgeStrays(f, s)
	for _, n := range s.nested {
		f.no("namespaces", "run it without "+n.what+" namespaces of its own", "process %s lives in a %s namespace below the tree's own", n, n.what)
		break
	}
	if len(s.sharedCode) > 0 {
		f.no("processes", engine.SharedCodeMend, "its first executable memory is shared and read-only, where CRIU cannot begin: %s", who(s.sharedCode))
	}
}

func judgeStrays(f *findings, s seen) {
	if len(s.strays) > 0 {
		f.no("processes", "start it in its own pid namespace with `drover run NAME -- COMMAND`, or adopt a root that is the parent of all",
			"not below the tree's root, and would stay behind: %s", who(s.strays))
	}
}

// anonymousFixes say how to do without what CRIU cannot dump.
var anonymousFixes = map[string]string{
	"io_uring":    "start it with `drover run NAME -- COMMAND`, without --io-uring; else keep it from using io_uring by innodb_use_native_aio=0 for MariaDB, sysctl kernel.io_uring_disabled=2 or a seccomp filter; or move it with --mode cold",
	"userfaultfd": "keep it from using userfaultfd",
	"perf_event":  "stop profiling it",
	"kvm-vm":      "move the virtual machine by its own means",
	"secretmem":   "keep it from using memfd_secret",
}

// familyFixes say how to do without a kind of socket.
var familyFixes = map[string]string{
	"MPTCP": "start it without multipath TCP: GODEBUG=multipathtcp=0 for a Go program",
	"SMC":   "start it without smc_run",
}

func judgeDescriptors(f *findings, s seen) {
	each := func(check string, list []owner, fixes map[string]string, otherwise, format string) {
		for _, group := range byWhat(list) {
			what := group[0].what
			f.no(check, cmp.Or(fixes[what], otherwise), format, what, who(group))
		}
	}
	each("descriptors", s.anon, anonymousFixes, "close it before the move", "%s cannot be dumped: %s")
	each("sockets", s.families, familyFixes, "close such sockets before the move", "sockets of the kind %s cannot be dumped: %s")
	each("devices", s.devices, nil, "close the device before the move; a GPU needs a CRIU plugin that drover does not use", "device %s cannot be dumped: %s")
	if len(s.pipes) > 0 {
		f.no("pipes", "start it with its output in files, or adopt the tree's common parent", "the other end of a pipe of %s stays behind, with %s", who(s.pipes[:1]), s.pipes[0].what)
	}
	judgeUnixPeers(f, s)
}

func judgeUnixStaying(f *findings, inv workerapi.Inventory, s seen) {
	judgeStaying(f, inv, "sockets", s.unixStaying, "close them before the move, or adopt the tree's common parent")
}

func judgeUnixPeers(f *findings, s seen) {
	if len(s.unixPeers) > 0 {
		f.no("sockets", "close the connection (a log or a bus, mostly) before the move, or adopt the tree's common parent",
			"the other end of a unix socket of %s stays behind, with %s", who(s.unixPeers[:1]), s.unixPeers[0].what)
	}
}

func judgeTerminals(f *findings, o *engine.Options, inv workerapi.Inventory, s seen) {
	switch {
	case len(s.terminals) > 0:
		fix := "start it without one: setsid PROGRAM </dev/null >LOG 2>&1"
		if inv.Spec.Traits().Container {
			fix = "start it without --tty"
		}
		f.no("terminal", fix, "process %s uses terminal %s, which shows on this host", s.terminals[0], s.terminals[0].what)
	case len(s.leadOutside) > 0:
		f.no("session", "start it with `drover run NAME -- COMMAND` or setsid", "the session of %s was begun outside its pid namespace, and has no id there", who(s.leadOutside))
	case s.foreignLead && !inv.OwnPidNS:
		o.ShellJob = true
		f.flag("terminal", "--shell-job", "the leader of its session is not in the tree")
	}
}

// judgeConnections checks established TCP connections. One survives if both ends keep their addresses, or if this
// host relays it.
func judgeConnections(f *findings, o *engine.Options, inv workerapi.Inventory, s seen) {
	if len(s.connections)+len(s.relayed) == 0 {
		return
	}
	o.TCPEstablished = true
	judgeRelayed(f, inv, s.relayed)
	address, _ := prefixOf(inv.Spec)
	inTree := func(c connection) bool {
		return slices.ContainsFunc(s.connections, func(d connection) bool { return d.local == c.remote && d.remote == c.local })
	}
	var bound []connection
	var owners []owner
	for _, c := range s.connections {
		if !inv.OwnNetNS && c.local.Addr() != address.Addr() && !(c.local.Addr().IsLoopback() && inTree(c)) {
			c.what = fmt.Sprintf("from %s to %s", c.local, c.remote)
			bound, owners = append(bound, c), append(owners, c.owner)
		}
	}
	if moving := len(s.connections) - len(bound); moving > 0 {
		f.flag("tcp", "--tcp-established", "established connections that move with it: %d", moving)
	}
	judgeStaying(f, inv, "tcp", owners, keepAdvice(inv, bound))
}

// judgeLostFiles looks at files that are in use and have lost their names. CRIU puts small ones into the images.
func judgeLostFiles(f *findings, o *engine.Options, s seen) {
	for _, inPoints := range []bool{false, true} {
		if i := slices.IndexFunc(s.deleted, func(d file) bool { return d.sealed && d.inPoints == inPoints }); i >= 0 {
			f.no("files", "restart it", "process %s uses the deleted file %s, which its sandbox would not let a restore make", s.deleted[i].owner, s.deleted[i].path)
			f.list[len(f.list)-1].InPoints = inPoints
		}
	}
	var largest file
	for _, d := range s.deleted {
		if d.size > largest.size {
			largest = d
		}
	}
	switch {
	case largest.size > ghostMost:
		f.no("files", "restart it, or keep it from deleting files it has open", "process %s uses the deleted file %s of %d MiB, and a deleted file may have at most %d GiB",
			largest.owner, largest.path, (largest.size+mebibyte-1)/mebibyte, ghostMost>>30)
	case largest.size > ghostDefault:
		o.GhostLimit = ghostMost // it may grow until the freeze
		f.flag("files", fmt.Sprintf("--ghost-limit %dM", o.GhostLimit/mebibyte), "deleted files that are in use move in the images: %s", largest.path)
	case len(s.deleted) > 0:
		f.ok("files", "%d deleted files that are in use move in the images", len(s.deleted))
	}
	if len(s.unlinked) == 0 {
		return
	}
	o.LinkRemap = true
	f.flag("files", "--link-remap", "%s was opened under a name that is gone and has another", s.unlinked[0].path)
	for _, inPoints := range []bool{false, true} {
		if i := slices.IndexFunc(s.unlinked, func(u file) bool { return !u.carried && u.inPoints == inPoints }); i >= 0 {
			f.no("files", "put its directory on a volume, which moves with the tree", "%s is in use under a name that is gone, and is on no volume: the target cannot get it", s.unlinked[i].path)
			f.list[len(f.list)-1].InPoints = inPoints
		}
	}
}

// who names the first few of many processes: "process 12 (redis-server)", "processes 12 (sh), 13 (tee)".
func who(list []owner) string {
	var names []string
	for _, o := range list {
		if name := o.String(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 1 {
		return "process " + names[0]
	}
	return "processes " + some(names)
}

func some(names []string) string {
	if len(names) > namesInDetail {
		return strings.Join(names[:namesInDetail], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

func (o owner) String() string { return fmt.Sprintf("%d (%s)", o.pid, o.comm) }

// byWhat groups owners by what they have, in the order of what.
func byWhat(list []owner) (groups [][]owner) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b owner) int { return strings.Compare(a.what, b.what) })
	for i, o := range list {
		if i == 0 || o.what != list[i-1].what {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], o)
	}
	return groups
}
