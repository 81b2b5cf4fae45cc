package settings

import "drover/internal/linux/proc"

// This file knows the programs whose clients are harmed when files get other inode numbers, as they do in every move.
//
// It is a list, because nothing else tells them apart. Most programs have inode numbers in their memory, from any stat, and
// never look at them again; and where numbers are keys of tables, no restore can rewrite them. Package internal/linux/sqlite
// corrects the one library that is simple enough. docs/moves.md has the programs that were examined and found harmless.

// harms says what goes wrong, by the name of a server's main process. That process is there even without a session, and
// one can begin at any time.
var harms = map[string]string{
	// It takes a transaction log with another inode for a second one (src/lib-index/mail-transaction-log-file.c).
	"dovecot": "open sessions would see no new mail",
	// The keys of locking.tdb and brlock.tdb are devices and inodes (struct file_id).
	"smbd": "its clients would not see each other's locks on open files",
}

// InodeHarm names a process among pids that relies on inode numbers, and says what new ones would do. It returns "" if there is none.
func InodeHarm(pids []int) string {
	for _, pid := range pids {
		if st, err := proc.Stat(pid); err == nil && harms[st.Comm] != "" { // one that has ended does not matter
			return st.Comm + " remembers the inodes of its files, which change on another host: " + harms[st.Comm]
		}
	}
	return ""
}
