// Package controller moves the pods that are marked, and marks those that are evicted. It keeps nothing: each step reads
// the pods and drover's record, decides, and makes one change.
//
// Run starts it all. Every instance serves the webhook (webhook.go, certificate.go), and the one with the lease
// (lease.go) takes the steps: view.go and record.go read, act.go and create.go change, turns.go queues, and doctor.go
// examines. volumes.go has a hop's part in moving claims, and claims.go the rest.
//
// # Decisions
//
// The files decide*.go choose what drover-kube does, from what the pods and drover's record say. They do no I/O. Next
// takes a move one step further, and evict answers an eviction. Package pods defines hop and stopover.
//
// Two rules keep one copy. A replacement runs nothing until the record has given it the trees. And neither pod is deleted
// before the record has said that the other one has them.
//
// decide_attempts.go begins and repeats a hop, decide_prepare.go waits for its replacement, and decide_next.go follows
// its migration.
package controller
