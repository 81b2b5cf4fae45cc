// Package programs lets a tree keep its programs and libraries on a host that has other ones, or none.
//
// Copies of them lie in a store within the tree's output directory, named by their content. So they go wherever the
// output goes: with a move, into a checkpoint or a restore point, and away with the workload. Before each dump, Prepare
// fills the store and writes a Plan into it. Before the restore, Plan.Rebind changes the images so that CRIU mounts
// each copy over its path. A file that has lost its name gets no mount: the tree has it open in the store.
//
// Start at prepare.go. use.go finds what a tree uses, stubs.go makes mount points for files that a host lacks.
package programs
