// Package calls works out how the system calls that a freeze has interrupted go on, so that a program sees only a slow
// machine.
//
// A [Watcher] reads the calls' deadlines from the kernel. [Decide] turns registers and deadlines into a [Plan], which
// the injector ([drover/engine/inject]) carries out. docs/moves.md lists what a program can still notice.
//
// # What a stop does to a call
//
// Stopping a thread ends the call that it waits in, and leaves a result code in its registers. By that code the kernel
// later restarts the call, or fails it with EINTR if a signal handler runs. There are four cases:
//
//   - The kernel restarts read, accept, pause, select, wait4 and most others. CRIU rewinds them at once, before it is
//     known whether a handler will run, so a signal no longer interrupts them. drover undoes the rewind, and leaves the
//     decision to the kernel.
//   - Sleeps, poll and futex waits keep their deadline in the thread's restart block. CRIU cannot read that, and makes
//     them fail with EINTR. drover makes the call again with the time left and interrupts it, which fills the restart
//     block.
//   - epoll_wait with a timeout fails with EINTR at any stop. drover restarts it with the time left in its register.
//   - sigtimedwait, semtimedop, io_getevents, and sockets and terminals with a timeout fail with EINTR, or start the
//     timeout over. drover shortens the timeout, lets the thread enter the call, and puts the timeout back.
//
// Only epoll_wait returns with a changed register: r10, or x3 on arm64. drover first follows the machine code behind
// the call, and leaves the EINTR if that register may be read again.
//
// # Deadlines
//
// /proc does not tell when a timeout ends. The injector therefore loads three BPF programs before a freeze. Two note
// the expiry of a timer that a thread cancels because it is being stopped. The third lists that and the restart block
// for all stopped threads, before CRIU runs code in them.
//
// A dump stores the deadlines in drover-waits.img, by the tree's own monotonic clock. That clock goes on in a restored
// tree. Without deadlines, a timeout could only start over, and would never end under frequent restore points. Such a
// call then returns EINTR instead.
//
// # The handover
//
// Only a tracer can set registers, and a thread has one tracer. So the tree's cgroup is frozen whenever CRIU detaches,
// and the injector takes over:
//
//  1. It stops all threads with ptrace, sets their registers, and thaws the cgroup.
//  2. It fills restart blocks.
//  3. It lets each process's first thread take the process's pending signals, as it would have without a stop.
//  4. It lets the calls begin whose timeout is in memory, a socket or a terminal.
//  5. Its tracing thread exits, which lets all threads go. Detaching from each would interrupt the calls of step 4
//     again.
//
// No thread runs its own code before step 5. If the injector dies, the tree is thawed without it.
//
// Meanwhile all threads of the injector have SCHED_RR. If only the tracing thread had it, it could spin for a second in
// Go's runtime, waiting for another thread on the same CPU.
//
// When the cgroup is frozen depends on why CRIU detaches:
//
//   - After a verdict on the source: since the hold began.
//   - After a restore point: just before CRIU is told to go on.
//   - After a dump that has failed: when a seccomp filter reports CRIU's first PTRACE_DETACH.
//   - After a restore: at CRIU's pre-resume notification; CRIU has left the cgroup by then.
//
// The pulses of a throttle end in the same handover.
//
// On a target, step 1 also has the filler ([drover/engine/filler]) supply the word of a lock with priority inheritance
// that a thread waits for or may be about to. The kernel fails such a call with EFAULT if the page is missing.
//
// The later steps use the tree's memory too, so a filler that hangs holds the handover up. After 2 s the tree counts as
// released all the same. The handover ends when the filler goes on. If the tree is killed instead, the injector exits.
//
// # arm64
//
// The kernel of arm64 shows a tracer less. It forgets the call's number before the stop. It then either rewinds the
// call and keeps the result code on its own stack, or has overwritten the first argument with EINTR.
//
// A fourth BPF program therefore runs at the end of every system call of the host, as long as an injector watches. It
// notes the calls that a stop has interrupted. A note counts only if the thread's registers still agree with it.
//
// The thread's next system call, by CRIU or the injector, loses the result code. A handler would then run before the
// call instead of interrupting it. So in step 2 each waiting thread calls getpid at its own call's instruction, and the
// injector replaces the result with the code. The kernel rewinds the call again.
//
// A system call also clears the SVE registers, which glibc's memcpy uses, and CRIU does not save them:
//
//   - An injection reads the registers before its calls, and writes them back.
//   - Before CRIU runs code in the tree, a dump has it read them, their length and the setting for tagged addresses,
//     into drover-registers.img.
//   - At the end of a dump, CRIU writes them back. After a failed dump the handover does that.
//   - A restore refuses a length that the processor lacks, and writes them in step 1. If that fails, it kills the tree.
//
// Two more hazards come from CRIU's way of running code in a thread. Between an indirect branch and its target, that
// code would raise SIGILL under BTI, so drover clears the thread's branch type first. And a restored process with a
// restart code in x0 would be rewound by one instruction, which step 1 undoes.
//
// # Signals during a dump
//
// CRIU reads a process's pending signals first and its timers last. An alarm that comes due in between would be in
// neither. At the end of a dump, drover therefore has CRIU read the pending signals again, if there are any, and adds
// the new ones to the images. It leaves out those of timers that the images describe as still running.
//
// # Tests
//
// `go test ./testenv/engine -run NoSystemCall` waits in over 30 kinds of call. Each meets nothing, a handled signal
// with and without SA_RESTART, an ignored signal, and its timeout. The tree is frozen in each way that drover has, and
// every call must end as it does in a tree that nobody freezes.
//
// `go test ./testenv/vm -run TestTheInjectorOnARM64` runs that test and those of the injector, the trackers and the
// filler on Debian 13's arm64 kernel under QEMU. One of them keeps patterns in all SVE registers. No test has run on
// arm64 hardware, or with SME or MTE.
package calls
