package doctor

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/stat"
)

// pipeEnds says which ends of a pipe the tree has.
type pipeEnds struct {
	owner
	reads, writes bool
}

func (l *inspection) pipe(p *process, name, info string) {
	ends, known := l.pipes[name]
	if !known {
		ends.owner = p.has(name)
	}
	mode := flagsIn(info) & unix.O_ACCMODE
	ends.reads = ends.reads || mode != unix.O_WRONLY
	ends.writes = ends.writes || mode != unix.O_RDONLY
	l.pipes[name] = ends
}

// lookAtOtherEnds finds pipes and unix sockets whose other end is held outside the tree. CRIU refuses such a socket,
// and restores such a pipe with that end closed, which causes SIGPIPE or EOF. An end that is already closed does not
// matter.
func (l *inspection) lookAtOtherEnds() {
	wanted := map[string]owner{}
	for name, ends := range l.pipes {
		if ends.reads != ends.writes {
			wanted[name] = ends.owner
		}
	}
	for name, o := range l.peers {
		wanted[name] = o
	}
	if len(wanted) == 0 {
		return
	}
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, link := range links {
		pid, _ := strconv.Atoi(strings.Split(link, "/")[2])
		if l.in[pid] {
			continue
		}
		name, err := os.Readlink(link)
		o, ours := wanted[name]
		if err != nil || !ours {
			continue
		}
		delete(wanted, name)
		o.what = "process " + strconv.Itoa(pid) + " (" + commOf(pid) + ")"
		if strings.HasPrefix(name, "pipe:") {
			l.seen.pipes = append(l.seen.pipes, o)
		} else {
			l.seen.unixPeers = append(l.seen.unixPeers, o)
		}
	}
}

func commOf(pid int) string {
	b, _ := os.ReadFile(proc(pid, "comm"))
	return strings.TrimSpace(string(b))
}

// isProcess reports whether a pid is that of a process which is not a zombie.
func isProcess(pid int) bool {
	p, err := stat.Read(pid)
	return err == nil && !p.Zombie()
}
