// Package carry moves quiet TCP connections and epoll files beside CRIU, which needs about 0.2 ms for each connection.
//
// On the source, Choose finds the descriptors to hide from CRIU. It only reads them, so the tree can run on whatever
// happens next. Quiet lists the connections of a running tree, which the target's Stash builds in advance. The Stash
// then builds again those that have changed by the freeze, and installs all in the restored processes. Release lets the
// copies send, and Silence stops the originals from doing so.
//
// docs/internals/connections.md has the design.
package carry
