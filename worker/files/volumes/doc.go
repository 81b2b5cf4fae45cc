// Package volumes creates and removes the directories of a workload's volumes on a host. It guarantees that files which
// the host had before a workload arrived are back unchanged after it leaves, despite any crash.
//
// Existing content of an incoming volume's directory is set aside by renaming: the whole directory to a sibling or, for
// a mount point, each entry into a subdirectory. PutBack reverses that. It can be interrupted and repeated at any step,
// because the state on disk shows its progress.
//
// Only files that arrived with the workload are ever removed. Start at volume.go; file.go has volumes that are
// a single file, link.go the links to volumes, data.go the check before a start, and outdated.go the copy that stays behind.
package volumes
