package servers

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

// identity lists what is a host's own. A pattern covers all below it.
var identity = []string{
	// It is not on the disk.
	"/proc", "/sys", "/dev", "/run", "/tmp",
	// Its boot, name, network and keys.
	"/boot", "/etc/hostname", "/etc/hosts", "/etc/machine-id", "/var/lib/dbus/machine-id", "/etc/resolv.conf", "/etc/fstab", "/etc/motd", "/etc/ssh/ssh_host_*",
	// The system's logs, caches and notes to itself.
	"/var/log/journal", "/var/log/apt", "/var/log/dpkg.log", "/var/log/alternatives.log", "/var/log/?tmp*", "/var/log/lastlog",
	"/var/cache/apt", "/var/cache/debconf", "/var/cache/ldconfig", "/etc/ld.so.cache", "/var/tmp/systemd-private-*",
	"/var/lib/systemd/timers", "/var/lib/systemd/deb-systemd-*", "/etc/.updated", "/var/.updated", "/etc/.pwd.lock", "/etc/*-",
	// The databases of package and container managers. What they have installed is compared, or used.
	"/var/lib/dpkg", "/var/lib/apt", "/var/lib/ucf", "/var/lib/docker", "/var/lib/containerd",
	// The copies of such files in the chroot of postfix.
	"/var/spool/postfix/etc",
	// The links of System V, which systemd ignores beside a unit.
	"/etc/rc?.d",
	// Where a test host finds its packages.
	"/etc/apt/sources.list", "/etc/apt/sources.list.d",
}

// isIdentity also covers the files of the tool that moves the host, which all have its name.
func isIdentity(name string) bool {
	return strings.Contains(name, "drover") || isBelowAny(identity, name)
}

// hasOnlyIdentity reports whether a directory exists only for the sake of such files.
func hasOnlyIdentity(at, name string) bool {
	entries, _ := os.ReadDir(at) // the walk reports the error
	isOther := func(e fs.DirEntry) bool { return !isIdentity(path.Join(name, e.Name())) }
	return len(entries) > 0 && !slices.ContainsFunc(entries, isOther)
}

func isBelowAny(patterns []string, name string) bool {
	for ; name != "/"; name = path.Dir(name) {
		for _, pattern := range patterns {
			if matches, _ := path.Match(pattern, name); matches {
				return true
			}
		}
	}
	return false
}

// tables are the files that every host has. Each entry of the source must be on the target, with these fields. The numbers
// of accounts may differ, since the owners of files are compared by name.
var tables = map[string][]int{
	"/etc/passwd": {0, 4, 5, 6}, "/etc/shadow": {0, 1}, "/etc/group": {0, 3}, "/etc/gshadow": {0, 3}, "/etc/subuid": {0}, "/etc/subgid": {0},
}

// file is all that a program could notice of one file, apart from its times and its inode number.
type file struct {
	Mode        fs.FileMode
	User, Group string
	Content     string // a checksum, or where a link leads
	Attributes  string
	FirstName   string // of its hard links, unless that is its own
}

// fileSystem is a host's files at one time.
type fileSystem struct {
	time     time.Time // when the reading began
	files    map[string]file
	modified map[string]time.Time
	entries  map[string][]string // of tables
	isShell  map[string]bool     // see hasOnlyIdentity
}

// readFiles reads all of a host's files but its identity.
func readFiles(t *testing.T, h *host.Host) fileSystem {
	t.Helper()
	all := fileSystem{time: time.Now(), files: map[string]file{}, modified: map[string]time.Time{}, entries: map[string][]string{}, isShell: map[string]bool{}}
	for table, fields := range tables {
		all.entries[table] = entriesOf(t, h.Path(table), fields)
	}
	users, groups := namesIn(t, h.Path("/etc/passwd")), namesIn(t, h.Path("/etc/group"))
	firstNames := map[[2]uint64]string{}
	root := h.Path("/")
	visit := func(at string, entry fs.DirEntry) error {
		name := path.Join("/", strings.TrimPrefix(at, root))
		all.isShell[name] = entry.IsDir() && hasOnlyIdentity(at, name)
		if isIdentity(name) {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		f := file{Mode: info.Mode(), User: users.of(stat.Uid), Group: groups.of(stat.Gid)}
		if f.Content, err = contentOf(at, info); err != nil {
			return err
		}
		if f.Attributes, err = attributesOf(at); err != nil {
			return err
		}
		if inode := [2]uint64{stat.Dev, stat.Ino}; info.Mode().IsRegular() && stat.Nlink > 1 {
			if f.FirstName = firstNames[inode]; f.FirstName == "" {
				firstNames[inode] = name
			}
		}
		all.files[name] = f
		all.modified[name] = info.ModTime()
		return nil
	}
	fixture.Check(t, filepath.WalkDir(root+"/", func(at string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = visit(at, entry)
		}
		if errors.Is(err, fs.ErrNotExist) { // a service has just removed it
			return nil
		}
		return err
	}))
	return all
}

var crontabHeader = regexp.MustCompile(`^# DO NOT EDIT.*\n(# \(.*\n)*`)

func contentOf(at string, info fs.FileInfo) (string, error) {
	if info.Mode()&fs.ModeSymlink != 0 {
		return os.Readlink(at)
	}
	if !info.Mode().IsRegular() {
		return "", nil
	}
	if strings.HasSuffix(path.Dir(at), "/var/spool/cron/crontabs") { // crontab writes a header with the time
		text, err := os.ReadFile(at)
		return crontabHeader.ReplaceAllString(string(text), ""), err
	}
	f, err := os.Open(at)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := crc32.NewIEEE()
	size, err := io.Copy(sum, f)
	return fmt.Sprintf("%d bytes with %08x", size, sum.Sum32()), err
}

// attributesOf returns the extended attributes, which include capabilities and ACLs.
func attributesOf(at string) (string, error) {
	list := make([]byte, 1024)
	size, err := unix.Llistxattr(at, list)
	if err != nil || size == 0 {
		return "", err
	}
	var all []string
	for name := range bytes.SplitSeq(list[:size-1], []byte{0}) {
		value := make([]byte, 4096)
		size, err := unix.Lgetxattr(at, string(name), value)
		if err != nil {
			return "", err
		}
		all = append(all, fmt.Sprintf("%s=%q", name, value[:size]))
	}
	slices.Sort(all)
	return strings.Join(all, " "), nil
}

func rowsOf(t *testing.T, table string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile(table)
	fixture.Check(t, err)
	for line := range strings.Lines(string(text)) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), ":"))
	}
	return rows
}

// entriesOf returns a line for each field of each entry, and for each member of a group.
func entriesOf(t *testing.T, table string, fields []int) (entries []string) {
	for _, row := range rowsOf(t, table) {
		for _, i := range fields {
			if strings.Trim(row[i], "!*") == "" { // nothing, or one of the ways to say that there is no password
				continue
			}
			for value := range strings.SplitSeq(row[i], ",") {
				entries = append(entries, fmt.Sprintf("%s has %q in field %d", row[0], value, i+1))
			}
		}
	}
	return entries
}

// names has the names of users or groups by number.
type names map[string]string

func namesIn(t *testing.T, table string) names {
	all := names{}
	for _, row := range rowsOf(t, table) {
		all[row[2]] = row[0]
	}
	return all
}

func (n names) of(id uint32) string {
	number := strconv.Itoa(int(id))
	if name, ok := n[number]; ok {
		return name
	}
	return number
}

// listing is something of which the operator was told that it stays behind.
type listing struct {
	path    string
	isAlone bool     // it does not cover the files below it
	except  []string // below it
}

func (l listing) covers(name string) bool {
	isBelow := func(dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }
	return name == l.path || !l.isAlone && isBelow(l.path) && !slices.ContainsFunc(l.except, isBelow)
}

// comparison judges a target that has taken over from a source.
type comparison struct {
	fresh  fileSystem // the first host, before anybody has changed it
	source fileSystem // just before
	own    fileSystem // the target, before it got anything
	target fileSystem
	busy   []string // see server.busy
	listed []listing
	// onlyOnTarget was listed for the target. It excuses only a file that the script of a package has made there.
	onlyOnTarget []listing
}

// differences describes each file that is not as it should be. Those that were listed are excused.
func (c comparison) differences() (wrong, excused []string) {
	all := slices.Concat(slices.Collect(maps.Keys(c.source.files)), slices.Collect(maps.Keys(c.own.files)), slices.Collect(maps.Keys(c.target.files)))
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		covers := func(l listing) bool { return l.covers(name) }
		switch fault := c.faultOf(name); {
		case fault == "":
		case slices.ContainsFunc(c.listed, covers), c.wasInstalledAgain(name) && slices.ContainsFunc(c.onlyOnTarget, covers):
			excused = append(excused, name)
		default:
			wrong = append(wrong, name+" "+fault)
		}
	}
	return wrong, excused
}

func (c comparison) faultOf(name string) string {
	want, isOnSource := c.source.files[name]
	own, wasOnTarget := c.own.files[name]
	got, isOnTarget := c.target.files[name]
	fresh, wasInstalled := c.fresh.files[name]
	wasRemoved := !isOnSource && wasInstalled && own == fresh
	if !isOnSource && !wasRemoved {
		want = own
	}
	switch {
	case tables[name] != nil:
		return c.lackingEntries(name)
	case got == want, !isOnTarget && c.source.isShell[name], !isOnSource && c.target.isShell[name]:
		return ""
	case !isOnTarget && c.wasRewritten(path.Dir(name)):
		return ""
	case !isOnTarget && isOnSource:
		return "is missing"
	case !isOnTarget:
		return "was the target's own, and is gone"
	case c.wasRewritten(name) && (!isOnSource || got.Mode == want.Mode && got.User == want.User):
		return ""
	case wasRemoved:
		return "was removed on the source, and is here"
	case !isOnSource && !wasOnTarget:
		return "has appeared"
	}
	return fmt.Sprintf("is %+v instead of %+v", got, want)
}

// wasInstalledAgain reports whether the target has got a file as the source had at first, and has removed since.
func (c comparison) wasInstalledAgain(name string) bool {
	fresh, wasInstalled := c.fresh.files[name]
	_, isOnSource := c.source.files[name]
	_, wasOnTarget := c.own.files[name]
	return wasInstalled && !isOnSource && !wasOnTarget && c.target.files[name] == fresh
}

// wasRewritten reports whether a service has changed a file or directory since the source was read.
func (c comparison) wasRewritten(name string) bool {
	return isBelowAny(c.busy, name) && c.target.modified[name].After(c.source.time)
}

func (c comparison) lackingEntries(table string) string {
	lacking := slices.DeleteFunc(slices.Clone(c.source.entries[table]), func(entry string) bool {
		return slices.Contains(c.target.entries[table], entry)
	})
	if len(lacking) == 0 {
		return ""
	}
	return "lacks that " + strings.Join(lacking, ", ")
}
