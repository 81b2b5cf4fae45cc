// Package lazy fills in the memory of a restored tree. CRIU restores the process state; drover supplies the pages.
//
// A lazy dump (engine.DumpRequest.Lazy) omits private anonymous memory from the images, and track.OpenStill reads it
// from the held tree. On the target, a Filler listens in the image directory before the restore starts. It receives a
// userfaultfd for each process that CRIU rebuilds. Once the restore is held and the Filler has checked that it has
// every page, it vouches for the memory, which allows the tree to be released. It then fills the pages in order, serves
// faults first, and follows fork, munmap, mremap and madvise. All pages are already on this host by then.
//
// Until the last page is filled, two processes hold the userfaultfds: the filler and the engine (through Relay). This
// keeps a process from reading zeros if the filler dies. Faults block while the Relay holds the userfaultfds, and the
// Relay kills the tree before it closes them.
//
// The package replaces CRIU's lazy-pages daemon (criu/uffd.c). It does not decide whether a restore is committed, and
// it gets its pages through the Memory interface. Start with Filler in filler.go. space.go handles one process, and
// relay.go is the engine's side.
package lazy
