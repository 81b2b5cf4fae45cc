// Package link is drover's only transport: SSH connections between daemons and from operators to daemons, with one
// channel type per purpose. Daemons authenticate with the cluster's certificates, operators also with their own keys,
// and joining machines with a token. Channels are exposed as net.Conn.
//
// The package does not know the protocols on the channels. Each Listener supplies its own authorization rule, and the
// caller supplies the net.Listener for Serve. Unauthenticated connections learn nothing and are limited in number. They
// are closed after linkserver.Options.HandshakeTimeout, or earlier to make room for a new one.
//
// Start with Pool (pool.go, credentials.go). Package linkserver has the other end, which a client program does not need.
//
// Apart from the coordinators' API, which goes by roles, the daemons grant access by channel type:
//
//	channel                     served by    open to
//	drover-api                  worker       coordinators
//	drover-pages, drover-files  worker       the source of an open migration
//	drover-points               worker       a host that may send one workload's restore points
//	drover-promises             worker       workers
//	drover-raft                 coordinator  coordinators
//
// A target accepts pages only if all five fields of the source's pki.Transfer match an open migration. That certificate
// is never renewed and opens nothing else, and a worker's own certificate opens no page channel.
//
// Ten thousand stalled handshakes cost a server 14 MiB, and block nobody (go test -run TenThousand).
package link

// Channel types.
const (
	ChannelAPI   = "drover-api"   // HTTP
	ChannelRaft  = "drover-raft"  // hashicorp/raft's transport
	ChannelPages = "drover-pages" // the page stream, source worker to target worker
	ChannelFiles = "drover-files" // which files the target has already, source worker to target worker
	// ChannelPoints carries restore points, from the worker that takes them to the one that keeps them.
	ChannelPoints = "drover-points"
)
