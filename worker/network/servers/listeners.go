package servers

import (
	"cmp"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
	"drover/worker/network"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// everyHosts lists the beginnings of the names of the units that each host has its own of, and that hold no service's data.
var everyHosts = []string{
	"init.scope", "systemd-", "dbus", "user@", "polkit", "drover", "ssh", "nscd", "unscd", "nslcd", "sssd", "gssproxy", "rpcbind", "avahi-",
	"rsyslog", "syslog-ng", "auditd", "chrony", "docker.", "containerd.", "podman.", "libvirtd", "prometheus-node-exporter",
}

// listeners remembers which process holds a listening socket, by its inode. Finding that out reads all descriptors.
type listeners struct{ holders map[uint32]int }

const maxHolders = 4096

// holderOf returns the first process that has a socket, or 0. systemd counts only if it is the only one.
func (l *listeners) holderOf(inode uint32) int {
	if pid := l.holders[inode]; pid > 1 && unix.Kill(pid, 0) == nil {
		return pid
	}
	if l.holders == nil || len(l.holders) > maxHolders {
		l.holders = map[uint32]int{}
	}
	pids, _ := proc.All() // without /proc nothing else works either
	slices.Sort(pids)
	holder := 0
	for d := range proc.Descriptors(pids...) {
		if has, is := proc.SocketInode(d.Object()); !is || uint32(has) != inode {
			continue
		}
		if holder = d.Pid; holder > 1 {
			break
		}
	}
	l.holders[inode] = holder
	return holder
}

// search answers questions about one moment. It reads each table of sockets at most once.
type search struct {
	*listeners
	mount, host string
	all         []records.Record
	tcp         func() ([]socktab.TCP, error)
	bound       map[string][]socktab.Bound // by network namespace
}

func (l *listeners) search(mount, host string, all []records.Record) *search {
	tcp := sync.OnceValues(func() ([]socktab.TCP, error) { return socktab.ListTCP(1 << unix.BPF_TCP_LISTEN) })
	return &search{l, mount, host, all, tcp, map[string][]socktab.Bound{}}
}

// serverAt returns whom a client reaches at a place. The server has no name if it is the client's or the host's own.
func (s *search) serverAt(client records.Record, at string) (server workerapi.LocalServer, listens bool) {
	server.At = at
	address, err := netip.ParseAddrPort(at)
	isTCP := err == nil
	if (isTCP || strings.HasPrefix(at, "@")) && !isInHostNetwork(client) {
		return server, true
	}
	var inode uint32
	if isTCP {
		inode = s.portListener(address)
	} else {
		inode = s.unixListener(client, at)
	}
	if inode == 0 {
		return server, false
	}
	pid := s.holderOf(inode)
	group, err := cgroup.Of(strconv.Itoa(pid))
	if err != nil {
		return server, false
	}
	if server.Workload = s.workloadOf(pid, group); server.Workload != "" {
		return server, true
	}
	_, isHostsAtPort := sockets.AtPort(address)
	if _, isHostsAtPath := sockets.AtPath(at); isHostsAtPort || isHostsAtPath { // each host has its own
		return server, true
	}
	if server.Program = programOf(pid, group); server.Program != "" {
		server.Host = s.host
	}
	return server, true
}

func isInHostNetwork(r records.Record) bool {
	if own := proc.Namespace(r.Pid, "net"); r.Alive() && own != "" {
		return own == proc.Namespace(proc.ThisThread, "net")
	}
	return !r.Spec.HasOwnNetwork() && !r.Spec.IsContainer()
}

func (s *search) portListener(at netip.AddrPort) uint32 {
	all, _ := s.tcp() // the next connection asks again
	for _, spelling := range addressSpellings(at) {
		if i := slices.IndexFunc(all, func(l socktab.TCP) bool { return l.Takes(spelling) }); i >= 0 {
			return all[i].Inode
		}
	}
	return 0
}

// unixListener returns the inode of the socket that a client finds under a name. Paths are compared by their files,
// because workloads have mounts of their own. A server in a network of its own is listed only there.
func (s *search) unixListener(client records.Record, name string) uint32 {
	want := socketFile(proc.ThisThread, name)
	if client.Alive() {
		want = socketFile(client.Pid, name)
	}
	if want == nil && !strings.HasPrefix(name, "@") {
		return 0
	}
	viewers := []int{proc.ThisThread}
	for _, r := range s.all {
		if r.Alive() && want != nil {
			viewers = append(viewers, r.Pid)
		}
	}
	for _, pid := range viewers {
		for _, l := range s.listeningIn(pid) {
			if want == nil && strings.TrimRight(l.Name, "@") == name || want != nil && os.SameFile(want, socketFile(pid, l.Name)) {
				return l.Inode
			}
		}
	}
	return 0
}

func (s *search) listeningIn(pid int) []socktab.Bound {
	netns := proc.Namespace(pid, "net")
	if _, known := s.bound[netns]; !known {
		all, _ := socktab.BoundUnix(pid) // it may have ended
		s.bound[netns] = slices.DeleteFunc(all, func(l socktab.Bound) bool { return !l.Listening })
	}
	return s.bound[netns]
}

// socketFile returns the socket that a process has at a path, or nil.
func socketFile(pid int, name string) os.FileInfo {
	if strings.HasPrefix(name, "@") {
		return nil
	}
	if !path.IsAbs(name) {
		dir, _ := os.Readlink(proc.Path(pid, "cwd")) // it may have ended
		name = path.Join(dir, name)
	}
	root, err := os.Open(proc.Path(pid, "root"))
	if err != nil {
		return nil
	}
	defer root.Close()
	fd, err := unix.Openat2(int(root.Fd()), name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
	if err != nil {
		return nil
	}
	file := os.NewFile(uintptr(fd), name)
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.Mode()&os.ModeSocket != 0 {
		return info
	}
	return nil
}

// workloadOf returns the workload that a process in a cgroup belongs to, or whose container's port it publishes.
func (s *search) workloadOf(pid int, group string) string {
	line, _ := proc.Head(pid, "cmdline") // it may have ended
	args := strings.Split(string(line), "\x00")
	forwardsTo := ""
	if i := slices.Index(args, "-container-ip"); i >= 0 && i+1 < len(args) { // docker-proxy
		forwardsTo = args[i+1]
	}
	for _, r := range s.all {
		if !r.Alive() || r.Place.Cgroup == "" {
			continue
		}
		isMonitor := r.Place.Container != nil && path.Base(args[0]) == "conmon" && slices.Contains(args, r.Place.Container.ID)
		if mounts.Below(r.Place.Cgroup, s.mount+group) || isMonitor || forwardsTo != "" && hasAddress(r, forwardsTo) {
			return r.Spec.Name
		}
	}
	return ""
}

func hasAddress(r records.Record, address string) bool {
	if r.Place.Container == nil {
		return false
	}
	all, _ := network.Addresses(proc.Path(r.Pid, "ns/net")) // it may have ended
	return slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Addr().String() == address })
}

// programOf returns the unit or the name of a process that is no workload's, or "" if each host has its own.
func programOf(pid int, group string) string {
	name := proc.Status(pid).First("Name")
	unit := ""
	for part := range strings.SplitSeq(group, "/") {
		if path.Ext(part) == ".service" {
			unit = part
		}
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(everyHosts, func(own string) bool { return strings.HasPrefix(name, own) })
	}
	switch {
	case pid == 1 || isOwn(name):
		return ""
	case name == "docker-proxy", strings.HasPrefix(unit, "ssh"), strings.HasPrefix(unit, "user@"): // these run other programs
		return name
	case isOwn(unit):
		return ""
	}
	return cmp.Or(unit, name)
}
