package doctor

import (
	"maps"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine/sockopt"
	"drover/internal/linux/proc"
	"drover/worker/network/netstate"
)

// ownersDecision accepts that firewall rules take the sockets of a copy for root's.
const ownersDecision = "firewall:users"

// noteOwner records the owner of an internet socket, unless that is root.
func (src *socketsSource) noteOwner(s heldSocket) {
	var st unix.Stat_t
	if unix.Stat(proc.Path(s.host, "fd/"+strconv.Itoa(s.fd)), &st) == nil && (st.Uid != 0 || st.Gid != 0) {
		src.owners[sockopt.Owner{UID: int(st.Uid), GID: int(st.Gid)}] = true
	}
}

// CheckOwners refuses a tree whose sockets the firewall tells from root's. A restored socket gets its owner back, but such
// rules go by the user who has made it, and CRIU is root.
func (src *socketsSource) CheckOwners() error {
	if len(src.owners) == 0 {
		return nil
	}
	ns := ""
	if src.tree.Inv.OwnNetNS {
		ns = proc.Path(src.tree.Procs[0].Pid, "ns/net")
	}
	tells, err := netstate.TellsFromRoot(ns, slices.Collect(maps.Keys(src.owners)))
	if tells {
		src.tree.Findings.Undecided("sockets", ownersDecision, "move it with --mode cold",
			"firewall rules match its sockets by user or group, and would take those that are open now for root's")
	}
	return err
}
