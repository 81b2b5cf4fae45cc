// Package inventory lists a host's local files: those that no package owns, or that differ from their package. The list
// is finite and needs no knowledge of any program, so it can guarantee that nothing is forgotten.
//
// The unit of the list is an Item: an entry of a directory that many programs share, such as /etc/nginx, /srv/shop or
// /data, with all local files below it. places.go says which directories are shared, and which paths are the host's own.
//
// # The watch
//
// An Inventory lists each directory once, and marks it with fanotify. A mark is needed only until it has reported a
// change: the directory is then stale, and loses its mark until somebody needs it listed again. Reports of opened files
// are switched off in the same way, for a time that doubles. So a busy program causes few events, and a later look
// costs as much as has changed.
//
// Marks are on directories, and not on file systems, because overlayfs reports names only for those. Without fanotify,
// or after lost events, everything is stale. The inventory is never stored, so it is also right after a worker's
// absence.
//
// Events also say which process has opened or changed a file, unless that has ended by then. Callers may use that to
// sort the items, but must not take it for complete.
//
// Start with inventory.go.
package inventory
