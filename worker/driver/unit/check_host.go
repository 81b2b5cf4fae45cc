package unit

import (
	"slices"

	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/network/sockets"
)

// NoteUse records that the tree talks to a well-known daemon of its host. A move cuts that connection, and the tree
// connects to the target's daemon instead.
func NoteUse(tree *check.Tree, s sockets.LocalService) {
	if !slices.Contains(tree.Inv.HostServices, s.Name) && Provides(s) {
		tree.Inv.HostServices = append(tree.Inv.HostServices, s.Name)
	}
}

// Provides reports whether a service listens on this host.
func Provides(s sockets.LocalService) bool {
	if s.Port != 0 {
		at := workerapi.Listener{Proto: "tcp", Address: "127.0.0.1", Port: int(s.Port)}
		return slices.ContainsFunc(check.Listening(0), func(have workerapi.Listener) bool { return check.PortsClash(at, have) })
	}
	all, _ := socktab.ListUnix() // without a list, nothing is known to listen
	for _, socket := range all {
		if slices.Contains(s.Sockets, socket.Name) && socket.Peer == 0 {
			return true
		}
	}
	return false
}

// CheckHostServices says on the target whether the tree will find the services that it uses.
func CheckHostServices(f *check.Findings, inv workerapi.Inventory, here func(sockets.LocalService) bool) {
	for _, name := range inv.HostServices {
		switch s, known := sockets.NamedService(name); {
		case !known:
			f.Refuse("host services", "upgrade drover here", "the service uses its host's %s, which this release does not know", name)
		case here(s):
			f.OK("host services", "the service connects anew to this host's %s", name)
		case s.Optional:
			f.Warn("host services", "start it here: systemctl start "+s.Unit, "the service uses its host's %s, and will do without it here", name)
		default:
			f.Refuse("host services", "start it here: systemctl start "+s.Unit, "the service uses its host's %s, which does not run here", name)
		}
	}
}
