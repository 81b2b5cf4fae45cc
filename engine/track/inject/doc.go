// Package inject creates a userfaultfd in another process and hands it to the caller.
//
// A userfaultfd watches the process that called userfaultfd(2), whoever holds the descriptor, so that call must run in
// the tracked process. The tracer stops one thread with ptrace for some tens of microseconds, makes the call there and
// copies the descriptor with pidfd_getfd. It closes the original unless another thread has reused the number
// (ErrTaken). The thread resumes with the same registers and signal mask, and the kernel restarts an interrupted system
// call. This maps nothing, writes no memory and uses no stack.
//
// If the tracer were killed midway, the thread would resume with the injected registers. The tracer is therefore a
// separate process, the injector. It survives its client and always restores the thread before it exits (see Serve).
//
// The injector makes other calls in the same way, in a tree or in CRIU. It can trace a restoring CRIU (tracer.go).
// It also thaws a frozen tree so that its interrupted system calls go on (resume.go).
//
// The caller registers and scans memory from outside. Start with Injector in injector.go, then serve.go, userfaultfd.go
// and thread.go. The arch files hold the architecture-specific code. registers.go saves what CRIU loses on arm64.
package inject
