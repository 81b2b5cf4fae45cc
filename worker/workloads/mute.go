package workloads

import (
	"io"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/worker/network"
)

// Mute drops what the named workloads send out of a link of this host, until the result is closed.
func (h *Host) Mute(link string, names []string) (io.Closer, error) {
	var senders []network.Sender
	for _, name := range names {
		if e, err := h.known(name); err == nil { // else it has gone meanwhile
			senders = append(senders, h.sendersOf(h.record(e))...)
		}
	}
	return network.Mute(link, senders)
}

func (h *Host) sendersOf(r record) (all []network.Sender) {
	if hasNetNS(r.Spec) {
		if mac := network.HolderMAC(h.netns(r.Spec), prefix(r.Spec).Addr()); mac != nil {
			return []network.Sender{{MAC: mac}}
		}
	}
	_ = filepath.WalkDir(r.Place.Cgroup, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && d.IsDir() && unix.Stat(path, &st) == nil {
			all = append(all, network.Sender{Cgroup: st.Ino})
		}
		return nil // a group that is gone sends nothing
	})
	return all
}
