// Package mirror keeps a copy of directories on another host up to date, block by block, while programs write to them.
//
// A Source makes passes. Each finds what has changed since the one before and writes that to a stream; Apply does it to the copy. A file is
// looked at if it may have changed: its times or its place are others, they are so young that a later change could bear the same, somebody may
// write it through memory, or its file system says nothing of such writes (tmpfs). Then it is read and compared with what the copy has, by a keyed
// digest for each block of 4 KiB, and the blocks that differ are sent. So a pass over a tree that stands still misses no change, however it was made.
//
// Of large files only those parts are read that the page cache has reported, where it can (events.go). Of many names
// only those are looked at that the kernel has reported (follow.go).
//
// The copy keeps content by inode, and names are links to it: a file that was renamed, or has several names, is not sent again. Holes stay
// holes. Owners, modes, times, extended attributes (ACLs, capabilities and labels among them), fifos and device nodes are carried; sockets are not.
//
// The copy must be nobody else's while it is kept: it is changed in place.
//
// Memory. A source keeps 16 bytes for each 4 KiB of content, holes not counted, up to MostMemory and what Look.Lend grants; files beyond that are sent whole when they
// change. It keeps some hundred bytes for each name besides, and reads through a few buffers of a MiB. Applying takes one such buffer.
//
// Start at source.go and apply.go, side by side; record.go has what goes between them. Before the first pass, ask.go and tell.go find out what the target has
// from before.
package mirror
