// Package coordinator implements the daemon that makes the cluster's decisions. It replicates the record with its peers,
// drives migrations and plans while it is the leader, and serves coordinator/api to operators and workers.
//
// It never touches a tree, and no page passes through it. Durable state is in the record. The rest, such as heartbeats
// and copy progress, exists only on the leader, and a new leader collects it again.
//
// Start with coordinator.go (New, Run), then leader.go (the leader's parts, which are the packages below this one),
// serve.go (authorization and forwarding) and service.go (which part answers a call).
package coordinator
