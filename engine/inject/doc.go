// Package inject creates a userfaultfd in another process and hands it to the caller.
//
// A userfaultfd watches the process that called userfaultfd(2), whoever holds the descriptor, so that call must run in
// the tracked process. The injector, `drover keeper inject`, stops one thread with ptrace for some tens of
// microseconds, makes the call there and copies the descriptor with pidfd_getfd. It then closes the original. The
// thread resumes with the same registers and signal mask, and the kernel restarts an interrupted system call. This maps
// nothing, writes no memory and uses no stack.
//
// The injector makes other calls in the same way, in a tree or in CRIU. It can trace a restoring CRIU (tracer.go), and
// a dumping one while it lists sockets (backlog.go). It also thaws a frozen tree so that its interrupted system calls go
// on (resume.go, [drover/engine/calls]).
//
// The caller registers and scans memory from outside. Start with Injector in injector.go, then serve.go, userfaultfd.go
// and thread.go. The arch files hold the architecture-specific code. registers.go saves what CRIU loses on arm64.
//
// # Why the injector is a process of its own
//
// If a tracer dies during an injection, the thread continues with the wrong registers. The injector is therefore
// separate from the worker, which may be restarted at any time. It ignores SIGHUP, SIGINT, SIGQUIT and SIGTERM, and
// finishes the current thread if the worker dies (see [Serve]). The keeper cannot do the job: as the tree's parent, it
// would mistake a stop for an exit.
//
// Under continuous injection, killing the caller harmed 0 of 587 trees, and killing the injector harmed 18 of 63
// (`go test ./testenv/engine -run TestWhoAsks -injection-kills 600 -v`). For that reason a round waits up to five
// minutes for a stuck injector. It must run in the worker's pid namespace.
//
// # Races with the tree
//
// Other threads keep running and could reuse the descriptor's number. The injector accepts only a userfaultfd, and
// closes the number only if kcmp shows the same file. Otherwise the process is hashed for that round ([ErrTaken]). A
// window of a few microseconds remains, in which a thread that calls dup2 on that number loses its file.
//
// A child that another thread forks meanwhile inherits the descriptor, and CRIU cannot dump it then. The injector
// closes such copies before it answers, also in grandchildren and when the worker has died. To know when no fork is
// left in flight, it keeps a second userfaultfd open in the process around the first, and waits until the kernel has
// freed that. It gives up after 10 s, for example on a frozen child.
//
// The injector marks its userfaultfds with O_APPEND, which has no effect on them. The doctor accepts a marked one. A
// dump that fails on it closes it and is repeated.
package inject
