// Package mirror keeps a remote copy of directories up to date, block by block, while programs write to them.
//
// A Source makes passes. Each writes the changes since the previous one to a stream, and Apply applies them to the
// copy. A file is examined if its times or location changed, its times are so recent that another change could share
// them, a process may write it through a mapping, or its file system does not record such writes (tmpfs). It is then
// compared with the copy by a keyed digest per 4 KiB block, and differing blocks are sent. A pass over a frozen tree
// therefore misses no change, however it was made.
//
// Where the kernel allows, only the reported parts of large files are read (events.go), and only the reported names of
// large volumes are examined (follow.go).
//
// Content is tracked by inode, so a renamed or hard-linked file is not sent again. Holes stay holes. Owners, modes,
// times, extended attributes (including ACLs, capabilities and labels), fifos and device nodes are copied; sockets are
// not.
//
// A file on which the tree has a write lease is read through the tree's own descriptor (leased.go).
//
// The copy is changed in place, so nothing else may use it meanwhile.
//
// An encrypted copy can have an Inventory, which records what Apply writes and later shows whether the copy is still
// intact (inventory.go, check.go). Unpack makes a plain copy of an encrypted one.
//
// A source needs 16 bytes of memory per 4 KiB of data, up to MostMemory and what PassOptions.Lend grants; files beyond
// that are sent whole when they change. It also needs a few hundred bytes per name and a few 1 MiB buffers. Apply needs
// one such buffer.
//
// Start with source.go and apply.go; record.go defines the stream. Before the first pass, ask.go and tell.go find the
// files that the target already has.
package mirror
