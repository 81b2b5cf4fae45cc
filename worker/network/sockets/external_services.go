package sockets

import (
	"encoding/binary"
	"net/netip"
	"os"
	"slices"
	"strings"

	"drover/internal/model/workload"
)

// LocalService is a service of the host whose clients connect again by themselves when their connection is reset.
type LocalService struct {
	Name    string
	Unit    string   // the systemd unit that provides it
	Sockets []string // the paths that it listens at
	Port    uint16   // or its TCP port on loopback
	Caches  []string // path prefixes of the cache files that its clients map
	// Optional says that clients get the same answers without it.
	Optional bool
}

// services lists the host's services that drover knows. Log sockets are not among them: the engine reconnects those
// (see also package pid1).
var services = []LocalService{
	{
		Name: "SSSD", Unit: "sssd", Caches: []string{"/var/lib/sss/mc/"},
		Sockets: []string{"/var/lib/sss/pipes/nss", "/var/lib/sss/pipes/pam", "/var/lib/sss/pipes/private/pam"},
	},
	{
		Name: "nscd", Unit: "nscd", Optional: true, Caches: []string{"/var/cache/nscd/", "/var/db/nscd/", "/run/nscd/db"},
		Sockets: []string{"/run/nscd/socket", "/var/run/nscd/socket"},
	},
	{
		Name: "winbind", Unit: "winbind",
		Sockets: []string{"/run/samba/winbindd/pipe", "/var/run/samba/winbindd/pipe", "/var/lib/samba/winbindd_privileged/pipe"},
	},
	{Name: "epmd", Unit: "epmd.socket", Port: 4369}, // an Erlang node registers its name for as long as it is connected
}

func find(is func(LocalService) bool) (LocalService, bool) {
	if i := slices.IndexFunc(services, is); i >= 0 {
		return services[i], true
	}
	return LocalService{}, false
}

// NamedService returns the service of that name.
func NamedService(name string) (LocalService, bool) {
	return find(func(s LocalService) bool { return s.Name == name })
}

// AtPath returns the service that takes connections at a path.
func AtPath(path string) (LocalService, bool) {
	return find(func(s LocalService) bool { return slices.Contains(s.Sockets, path) })
}

// AtPort returns the service that takes TCP connections at an address.
func AtPort(at netip.AddrPort) (LocalService, bool) {
	return find(func(s LocalService) bool { return s.Port != 0 && s.Port == at.Port() && at.Addr().IsLoopback() })
}

// OfCache returns the service whose cache a workload sees at a path.
func OfCache(spec workload.Spec, path string) (LocalService, bool) {
	return find(func(s LocalService) bool {
		return slices.ContainsFunc(s.Caches, func(c string) bool { return strings.HasPrefix(path, c) }) && !spec.Traits().OwnRoot
	})
}

// ServiceSockets returns the paths of this host's services (engine.Options.HostSockets).
func ServiceSockets() (paths []string) {
	for _, s := range services {
		paths = append(paths, s.Sockets...)
	}
	return slices.DeleteFunc(paths, func(path string) bool { _, err := os.Lstat(path); return err != nil })
}

// staleCache returns the beginning of a cache that sends its reader to ask the service for the current one, even a reader
// that was frozen in the middle of a search. The rest is zeros.
//
// SSSD's clients reject the header. For glibc it is that of an nscd that stopped long ago, and has collected garbage
// since the search began (struct database_pers_head in nscd/nscd-client.h).
func staleCache() []byte {
	const gcCycle, module = 8, 40
	head := make([]byte, 64)
	binary.NativeEndian.PutUint32(head[gcCycle:], 1<<31-2) // an odd one would make the reader give up the cache for good
	binary.NativeEndian.PutUint32(head[module:], 1)        // hashes are divided by it
	return head
}
