package socktab

import "strings"

// Lookups returns the clients, by inode, that are asking systemd for a user, group or host name, each with its server's
// path. The C library makes such a connection for each question, and closes it with the answer.
func Lookups(all map[uint32]Unix) map[uint32]string {
	clients := map[uint32]string{}
	for _, s := range all {
		if !strings.HasPrefix(s.Name, "/run/systemd/userdb/") && s.Name != "/run/systemd/resolve/io.systemd.Resolve" {
			continue
		}
		clients[s.Peer] = s.Name
		for _, client := range s.Waiting {
			clients[client] = s.Name
		}
	}
	delete(clients, 0)
	return clients
}
