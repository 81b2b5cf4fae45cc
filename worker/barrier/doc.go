// Package barrier lets the members of a set, workloads that belong together, wait for each other on one host. If one
// member leaves, the others fail instead of waiting for ever. There is a barrier for each occasion:
//
//   - A move (barrier.go) has several named barriers, each a Point, in every attempt to freeze. If one member must retry,
//     all start a new attempt. Start with Sets.Join and Member.Wait.
//   - A restore point (instant.go) lets no tree resume until all have paused, so that all points are of one Instant.
//   - A recovery or a drill (joint*.go) lets no member run until all are rebuilt. Start with RestoreTogether.
package barrier
