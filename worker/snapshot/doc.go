// Package snapshot writes and reads the stored form of a tree with its files: a checkpoint, or a restore point. Manifest
// and Dir are that form, and legacy.go knows those of earlier releases.
//
// The files save*.go write it. They give package capture a sink: a directory for a checkpoint (save_checkpoint.go), and
// for a point the spool and the hosts that keep it (save_point.go, save_point_sink.go). decide.go says when their rounds
// end.
//
// The files restore*.go read it, for a restore, a recovery, a drill or a trial. Restoration puts the files in place, and
// has package restore rebuild the tree.
//
// The caller, package service, holds the workload's lock and ends the tree's hold. Sending points and keeping them on
// other hosts is left to package points.
package snapshot
