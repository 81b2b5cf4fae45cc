// Package keeper implements `drover keeper`, the small process that owns one tree. The worker starts it in a new session.
//
// A keeper starts its tree or watches an existing one, is the parent of a restored tree, reaps children, records the
// tree's exit, runs CRIU and keeps CRIU's holds. It outlives the worker, which calls it through a unix socket; a
// disconnect never counts as a decision. If a keeper dies, the tree survives and the worker starts another keeper.
//
// A keeper makes no decisions and knows nothing of other hosts. Of a move it knows only the id, so that nobody else can
// end its hold (dump_owner.go). It stores only the tree's state, in its run directory. Client and Spawn are the worker's
// side, Main is the process's entry point, protocol.go defines the messages, and setup.go prepares and executes the
// tree's command.
//
// A keeper also forwards the DNS queries of a tree with its own network to the current host's name servers
// (resolver*.go). Programs read /etc/resolv.conf only once, so their queries to loopback must keep working on a host with
// other servers. The sockets come from network.ListenForNames.
//
// # The protocol is frozen
//
// A keeper lives as long as its tree, so a host can hold keepers of every release, back to 0.1.0. No operation or field
// may therefore change its name or its meaning. testdata/protocol.txt lists them all. Both ends ignore fields that they
// do not know, so a new one is possible only if a keeper that ignores it still does the right thing.
//
// Keepers of 0.4.0 and later work fully. An older one is only asked to watch its tree, to end a hold that it has, and to
// quit (age.go). Its tree can be stopped, restarted and moved cold, but not dumped.
package keeper
