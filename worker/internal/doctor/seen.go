package doctor

import (
	"net/netip"

	"drover/engine"
	"drover/worker/internal/network"
)

// seen holds the facts about a source tree that the inventory does not list, as plain data for judgeSource.
type seen struct {
	kernelThread bool
	service      bool    // it is in the cgroup of a service
	seated       bool    // see engine.Options.Seated
	pidNS        bool    // see engine.Options.PidNS
	strays       []owner // in the tree's cgroup, but not of the tree
	nested       []owner // in a namespace below the root's, of a kind that CRIU cannot nest; what: which
	shm          []owner // SysV shared memory
	shadowStacks []owner // processes with a shadow stack
	sharedCode   []owner // first executable mapping is shared and read-only, with no workaround
	anon         []owner // descriptors and mappings that CRIU cannot dump; what: "io_uring", …
	devices      []owner // what: the path
	tuns         []owner // that have /dev/net/tun open
	families     []owner // sockets of families or protocols that CRIU cannot dump; what: "MPTCP", …
	terminals    []owner // whose other end is not in the tree; what: the path
	foreignLead  bool    // the session's leader is outside the tree
	leadOutside  []owner // whose session's leader is outside their pid namespace, where the session has no number
	pipes        []owner // whose other end is held outside the tree
	unixPeers    []owner // connected unix sockets whose other end is outside the tree
	unixStaying  []owner // those apart from them that can be reset; what: with whom, and where
	outlets      []engine.Outlet
	locks        []owner // file locks held
	sharedLocks  []owner // exclusive ones that other hosts see; what: the path
	leases       []owner // that a move would break; what: the path, and why
	unrepaired   []owner // what: state that this architecture cannot restore
	deleted      []file  // open or mapped, with no name left
	unlinked     []file  // open under a name that is gone, while another name is left
	databases    []database
	connections  []connection
	relayed      []owner        // connections at the host's own address that it goes on relaying; what: their ends
	flows        []network.Flow // that the host forwards to a container from its address
	caps         uint64         // that the worker here may hand on

	memory hostMemory
	ipc    ipcState

	droppedEvents []owner // whose inotify queue has events, and also gets them for reads

	copiesStuck    bool  // it has copies of programs, and they cannot come along
	largestProgram int64 // bytes, of those with no name left
}

// owner is a process that has something.
type owner struct {
	pid  int // inside the tree
	comm string
	what string
}

type file struct {
	owner
	path string
	size int64
	// carried is true on a volume, where the target gets the name too.
	carried bool
	// sealed is true if its sandbox would keep CRIU from making it again.
	sealed bool
	// inPoints is true for a program, of which checkpoints and restore points have a copy.
	inPoints bool
}

// connection is an established TCP connection of the tree.
type connection struct {
	owner
	local, remote netip.AddrPort
}
