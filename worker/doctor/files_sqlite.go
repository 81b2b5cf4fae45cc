package doctor

import (
	"slices"

	"drover/internal/linux/filelock"
	"drover/internal/linux/sqlite"
	"drover/worker/doctor/check"
)

// isSQLite reports whether the file at link, which has the given size, is an SQLite database.
func isSQLite(o *filelock.Opener, link string, size int64) bool {
	if size == 0 || size%512 != 0 { // it consists of pages
		return false
	}
	f, err := o.Open(link)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, len(sqlite.Magic))
	_, err = f.ReadAt(head, 0)
	return err == nil && string(head) == sqlite.Magic
}

// database is an SQLite database that is open for writing.
type database struct {
	check.Owner      // What is the path
	known       bool // the program's SQLite is recent enough for a restore to update the inode numbers in its memory
}

// CheckDatabases refuses the SQLite databases whose programs would not learn of their new inodes. POSIX locks do not
// work within a process, so SQLite coordinates a process's connections by the device and inode that each has seen.
func (src *filesSource) CheckDatabases() {
	all := src.databases
	if len(all) == 0 {
		return
	}
	f := &src.tree.Findings
	all = slices.DeleteFunc(slices.Clone(all), func(d database) bool { return d.known })
	if len(all) == 0 {
		var paths []string
		for _, group := range check.ByWhat(ownersOfDatabase(src.databases)) {
			paths = append(paths, group[0].What)
		}
		f.OK("sqlite", "SQLite is told the new inodes of its open databases: %s", check.Some(paths))
		return
	}
	for _, group := range check.ByWhat(ownersOfDatabase(all)) {
		f.Undecided("sqlite", "sqlite:"+group[0].What, "move it while it has the database closed, or with --mode cold",
			"%s has a database of SQLite open: %s. Its SQLite seems older than 3.31, so it will not learn of its new inode. An old and a new connection then do not see each other's locks and may damage the database. Without WAL mode, an old connection can no longer write",
			check.Who(group), group[0].What)
	}
}

func ownersOfDatabase(all []database) (owners []check.Owner) {
	for _, d := range all {
		owners = append(owners, d.Owner)
	}
	return owners
}
