package sockets

// The code in gate*.go lets a tree's TCP connections in flight finish before it is frozen. A connection is in flight while
// no process has a descriptor for it, so that CRIU cannot dump it: before it is accepted, and after it was closed with
// data that its peer has not got yet.
//
// A Gate holds back requests for new connections, which clients repeat by themselves, and waits for the others while
// the tree runs. The kernel removes it when its process dies.
//
// Lock holds back all segments between the members of a set, while their sockets are restored one by one.
//
// Start at gate.go.
