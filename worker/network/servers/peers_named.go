package servers

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// namesLast is how long the result of a workload's Names is used. A drain asks about every workload of the host.
const namesLast = 10 * time.Second

type tree struct {
	name string
	pid  int
}

type names struct {
	endpoints []string
	read      time.Time
}

func (f *Finder) namesOf(w Workload) []string {
	if w.Names == nil {
		return nil
	}
	f.naming.Lock()
	defer f.naming.Unlock()
	if f.named == nil {
		f.named = map[tree]names{}
	}
	key := tree{w.Name, w.Pid}
	if time.Since(f.named[key].read) > namesLast {
		maps.DeleteFunc(f.named, func(_ tree, n names) bool { return time.Since(n.read) > namesLast })
		f.named[key] = names{w.Names(), time.Now()}
	}
	return f.named[key].endpoints
}

// namedTies ties each workload to those that listen where its settings point. No socket shows that while it is idle.
func (f *Finder) namedTies(here []Workload, found *FoundPeers) (ties []Tie, err error) {
	here = slices.DeleteFunc(slices.Clone(here), func(w Workload) bool { return w.NetNS != "" })
	if !slices.ContainsFunc(here, func(w Workload) bool { return len(f.namesOf(w)) > 0 }) {
		return nil, nil
	}
	sockets, err := socktab.ListTCP(1 << unix.BPF_TCP_LISTEN)
	if err != nil {
		return nil, err
	}
	owners := ownersOf(here)
	ports, paths := FoundPeers{bridges: found.bridges, listeners: owners.listeners(sockets)}, unixListeners(here, owners)
	for _, w := range here {
		for _, endpoint := range f.namesOf(w) {
			t := ports.tieTo(endpoint)
			if strings.HasPrefix(endpoint, "/") {
				t = Tie{Owner: paths[fileAt(w.Pid, endpoint)], Path: endpoint}
			}
			if t.User = w.Name; t.Owner != "" && t.Owner != w.Name {
				ties = append(ties, t)
			}
		}
	}
	return ties, nil
}

// tieTo returns a tie without a user to whoever listens at HOST:PORT, or the zero value.
func (f *FoundPeers) tieTo(endpoint string) Tie {
	for _, localhost := range []string{"127.0.0.1", "[::1]"} {
		if at, err := netip.ParseAddrPort(strings.Replace(endpoint, "localhost", localhost, 1)); err == nil {
			if l, ok := f.listenerAt(at); ok {
				return Tie{Owner: l.owner, At: at}
			}
		}
	}
	return Tie{}
}

// file identifies a socket's file. Its path does not, because workloads have mounts of their own.
type file struct{ device, inode uint64 }

// fileAt returns the socket that a process has at a path, or the zero value.
func fileAt(pid int, path string) file {
	var st unix.Stat_t
	if unix.Stat(proc.Path(pid, "root")+path, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return file{}
	}
	return file{st.Dev, st.Ino}
}

// unixListeners returns the workloads that have bound a Unix socket to a file.
func unixListeners(here []Workload, o owners) map[file]string {
	pids := map[string]int{}
	for _, w := range here {
		pids[w.Name] = w.Pid
	}
	all := map[file]string{}
	bound, _ := socktab.BoundUnix(proc.ThisThread) // without it the other ties still count
	for _, s := range bound {
		if owner := o.bySocket[s.Inode]; owner != "" && strings.HasPrefix(s.Name, "/") {
			all[fileAt(pids[owner], s.Name)] = owner
		}
	}
	delete(all, file{})
	return all
}
