// Package volumes creates and removes the directories of a workload's volumes on a host. It guarantees that files which
// the host had before a workload arrived are back unchanged after it leaves, despite any crash.
//
// Existing content of an incoming volume's directory is set aside by renaming: the whole directory to a sibling or, for a
// mount point, each entry into a subdirectory. PutBack reverses that. It can be interrupted and repeated at any step,
// because the state on disk shows its progress.
//
// Only files that arrived with the workload are ever removed. Start at volume.go; file.go has volumes that are a single
// file, link.go the links to volumes, data.go the check before a start, and outdated.go the copy that stays behind.
//
// # Choosing volumes
//
// The files discover*.go choose the host directories that move with one tree as volumes: those in which it keeps its
// data. They change nothing. The doctor tells them what the tree uses, and who else uses a directory.
//
// No data depends on this choice: what is in no volume is copied as a local file (package worker/files/local). But a
// volume leaves its host, and its changes cost less in the pause. docs/files.md lists the rules. Start at
// discover_find.go; discover_programs.go has the knowledge of specific programs.
//
// # Access
//
// The files access*.go keep a volume as private on another host as it was. A volume's own permissions move with its
// files, but it may rely on a directory above it, such as a home with mode 0700, and on what its owners' numbers mean.
//
// Describe records both on the source. On the target, ForParent says how to make a missing directory, CheckParents
// compares who gets through those that exist, and CheckOwners refuses a number that is somebody else's. Only the accounts
// in /etc/passwd and /etc/group are known; those of a directory service are the same on all hosts.
//
// # Links
//
// The files links*.go make the paths by which a service reaches its volumes lead there on every host. A data directory is
// often moved to a larger disk, with a symbolic link left in its place. Without the link, the next start on another host
// finds nothing there, or the empty database that a package has made.
//
// A target does not get a copy of each link. It gets one link for each path that must lead into a volume: if
// /var/lib/postgresql leads to /srv/pg, and the volume is /srv/pg/17/main, the link is /var/lib/postgresql/17/main. So no
// more of the target's own files are set aside than the volume stands in for. Start with FindLinks; links_place.go is for
// the target.
package volumes
