// Package plain finds the threads and forks of a frozen tree that a dump can hide from CRIU, and reads them. No code runs in
// them. See docs/internals/tasks.md.
//
// A task is plain if it equals the first thread of its process, or of its parent, in all but a list: fields.go has what must
// be equal, what must be unused, and what may differ. Start with Choose.
package plain
