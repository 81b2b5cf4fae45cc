// Package iouring moves an io_uring that has no request in flight. CRIU cannot dump one. Start with [Read] on the source,
// and with [Copy] on the target.
//
// # What moves
//
// A plain ring, as libuv (Node.js, bind9) and MariaDB make it. It has one descriptor in one process, and nothing is
// registered with it. The entries that the program has not submitted yet, and the completions that it has not read, move
// too. Everything else is an [Obstacle], and so is a request in flight: its state cannot be read, and it may have begun
// to take effect.
//
// # How
//
// Reading changes nothing. A BPF iterator copies fields of the kernel's structs, and the queues are read through a
// mapping of the reader's own. engine/criu hides the descriptor, the mappings and the kernel's worker threads from CRIU,
// and puts placeholders into the images. The restore replaces those by a new ring, before the process runs.
//
// A program keeps the positions of the queues in its own memory too, and no call sets the kernel's. So a new ring
// is wound: it handles as many empty requests as the old one has handled, modulo 2³². A move does that during its
// rounds. A restore from a checkpoint or a restore point waits for it, before any time limit of the engine begins. A trial
// leaves it out. BenchmarkWinding measures the rate.
//
// A program also keeps pointers into the queues' memory, and the features that the kernel has announced. So the target's
// [Kernel] must have the same layout, and no fewer features. The layout has changed with Linux 6.6.
//
// # Switching it off
//
// [SwitchOff] makes io_uring_setup fail in a program and its children, which then use other calls. Such a program can
// move at any moment, and to any kernel.
package iouring
