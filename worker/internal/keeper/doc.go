// Package keeper implements `drover keeper`, the small process that owns one tree. The worker starts it in a new
// session.
//
// A keeper starts its tree or watches an existing one, is the parent of a restored tree, reaps children, records the
// tree's exit, runs CRIU and keeps CRIU's holds. It outlives the worker, which calls it through a unix socket; a
// disconnect never counts as a decision. If a keeper dies, the tree survives and the worker starts another keeper.
//
// A keeper makes no decisions and knows nothing of other hosts. Of a move it knows only the id, so that nobody else can
// end its hold (holder.go). It stores only the tree's state, in its run directory. Client and Spawn are the worker's
// side, Main is the process's entry point, protocol.go defines the messages, and setup.go prepares and executes the
// tree's command.
package keeper
