package servers

import (
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// owners finds the workload to which a socket belongs, from a scan of the workloads' descriptors. A socket that is
// newer than the scan is attributed by the cgroup in which it was created. That would not work for older sockets,
// because a tree can change its cgroup.
type owners struct {
	bySocket map[uint32]string
	byCgroup map[uint64]string
}

func ownersOf(all []Workload) owners {
	o := owners{map[uint32]string{}, map[uint64]string{}}
	for _, w := range all {
		for d := range proc.Descriptors(proc.Tree(w.Pid, w.Cgroup)...) {
			if inode, is := proc.SocketInode(d.Object()); is {
				o.bySocket[uint32(inode)] = w.Name
			}
		}
		_ = filepath.WalkDir(w.Cgroup, func(path string, d fs.DirEntry, err error) error {
			var st unix.Stat_t
			if err == nil && d.IsDir() && unix.Stat(path, &st) == nil {
				o.byCgroup[st.Ino] = w.Name
			}
			return nil
		})
	}
	return o
}

func (o owners) of(s socktab.TCP) string {
	if name, ok := o.bySocket[s.Inode]; ok {
		return name
	}
	return o.byCgroup[s.Cgroup]
}

// listeners returns those of the sockets on which a workload listens.
func (o owners) listeners(all []socktab.TCP) (found []listener) {
	for _, s := range all {
		if owner := o.bySocket[s.Inode]; s.State == unix.BPF_TCP_LISTEN && owner != "" {
			found = append(found, listener{s, owner})
		}
	}
	return found
}
