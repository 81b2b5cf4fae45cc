// Package programs lets a tree keep its programs and libraries on a host where they differ or are missing.
//
// Copies are stored, named by content, inside the tree's output directory. They therefore follow the output: into
// moves, checkpoints and restore points, and to removal. Before each dump, Prepare fills the store and writes a Plan.
// Before the restore, Plan.Rebind changes the images so that CRIU mounts each copy over its path. A deleted file gets
// no mount; the tree has it open in the store.
//
// An adopted tree gets no mounts: Plan.Redirect makes CRIU open the copies, which are then deleted.
//
// A checkpoint or restore point has all of the tree's programs besides, because the host that will restore it is not
// known: Carrier sends them. Bring and Provide restore the programs that the host lacks.
//
// Start at prepare.go. use.go finds what a tree uses, and stubs.go creates mount points for missing files.
package programs
