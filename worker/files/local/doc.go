// Package local takes a host's local files along with its workloads, as far as they are in no volume.
//
// It starts from everything: the inventory lists all that no package has installed. Claims only sort that list. A
// workload claims what it has changed or opened, what its users own, and what its settings name. It is offered all items
// except those that follow another service, so a missing claim costs disk space, and no data.
//
// The source offers its items with their sums (sort.go). The target decides about each (decide.go), and gets those that
// it wants as one more directory of the workload's passes (sender.go). After each pass it merges the changes into its own
// files, with a journal for a rollback (arrival.go). A checkpoint or restore point has all offered items, and the host
// that restores it decides in the same way.
//
// Each host remembers the sums that an item has had when it came or went. By those a target knows whether its version is
// an earlier one, a later one, or its own.
//
// Start with sort.go and decide.go.
//
// # Merging
//
// The files install*.go merge a copy of another host's local files into this host's, so that it can be undone.
//
// The copy is a directory that has each file at its whole path. A Merge compares parts of it with the host, and returns
// the changes. A Journal saves what they replace, and then makes them. Each file is replaced by a rename, so a program
// finds the old one or the new one. Files that are equal are not touched.
//
// Other users may own directories on the way to a file, so no symbolic link is followed in or below a part.
//
// Start with install_plan.go.
package local
