package doctor

import (
	"slices"

	"drover/internal/filelock"
)

// sqliteMagic begins every database of SQLite (sqlite.org/fileformat.html).
const sqliteMagic = "SQLite format 3\x00"

// isSQLite reports whether an open file is a database of SQLite. link leads to it, size is its own.
func isSQLite(o *filelock.Opener, link string, size int64) bool {
	if size == 0 || size%512 != 0 { // it consists of pages
		return false
	}
	f, err := o.Open(link)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, len(sqliteMagic))
	_, err = f.ReadAt(head, 0)
	return err == nil && string(head) == sqliteMagic
}

// judgeDatabases warns that a move gives SQLite databases new inodes. POSIX locks do not work within a process, so
// SQLite coordinates a process's connections by the device and inode that each saw when it opened the file.
func judgeDatabases(f *findings, s seen) {
	if len(s.databases) == 0 {
		return
	}
	var paths []string
	for _, d := range s.databases {
		if !slices.Contains(paths, d.what) {
			paths = append(paths, d.what)
		}
	}
	f.warn("sqlite", "move it while it has the database closed, or see that it uses WAL mode and keeps to the connections that it has until all are closed",
		"%s has databases of SQLite open: %s. If it opens one again after the move while an old connection is open, the two do not see each other's locks and may damage it. Without WAL mode, an old connection can no longer write",
		who(s.databases), some(paths))
}
