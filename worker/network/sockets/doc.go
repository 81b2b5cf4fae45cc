// Package sockets does for a tree's sockets what CRIU does not: before the freeze, in the images, and after the restore.
// (engine/conns is something else: a faster way for ordinary connections.)
//
// # Options
//
// A rebuilt tree's sockets get their segment size, their multicast groups and their multicast options back. That works
// from outside, on duplicates of the tree's descriptors (walk.go), while the tree is held.
//
// # Connections in flight
//
// The files gate*.go let a tree's TCP connections in flight finish before it is frozen. A connection is in flight while
// no process has a descriptor for it, so that CRIU cannot dump it: before it is accepted, and after it was closed with
// data that its peer has not got yet.
//
// A Gate holds back requests for new connections, which clients repeat by themselves, and waits for the others while the
// tree runs. The kernel removes it when its process dies.
//
// Lock holds back all segments between the members of a set, while their sockets are restored one by one.
//
// # Connections that cannot leave
//
// The files external*.go handle a tree's connections that cannot leave its host: those with services that every host has,
// those that the host goes on relaying (Readdress), and those that a user has agreed to reset.
//
// A dump leaves them as they are, so a rollback loses nothing. Cut takes them out of the images, Resume gives the rebuilt
// tree sockets that have been reset, and Reset tells the other ends once the move is committed.
//
// When the move is done, the source repeats the TCP resets for two seconds in case one was lost, except for a container
// on a bridge.
//
// # Unix connections within a set
//
// The files pairs*.go move the unix connections between the trees of a set, a group of workloads that move together.
//
// CRIU restores a connection only if one dump has both ends. So InspectPairs and PairSight.Ends describe the ends while
// all trees are frozen, and CRIU dumps each without its peer, with the data that waits in it. On the target, ConnectPairs
// makes the connections anew, and each restore inherits its ends. Nothing changes on the source, so a rollback loses
// nothing.
//
// Data in a connection that is not accepted yet cannot be read. Order lets the servers accept such connections before
// they freeze.
package sockets
