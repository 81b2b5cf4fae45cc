package prepare

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/host/accounts"
	"drover/worker/host/mounts"
)

// A container's user keeps its number whatever /etc/passwd says, and `useradd -r` begins at 999, which the usual database
// images use too. So the files of containers are left alone. Their mounts do not tell all of them, because `compose down`
// leaves data without a container. On a host with containers, an account is therefore renumbered only if all its other files
// are evidently its own.

// systemFiles belong to the host's accounts, unless a container mounts them.
var systemFiles = []string{
	"/dev", "/etc", "/run", "/tmp", "/usr", "/var/backups", "/var/cache", "/var/lib/systemd", "/var/log", "/var/mail", "/var/spool", "/var/tmp",
}

// localTypes are the file systems whose owners only this host interprets.
var localTypes = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "tmpfs"}

// owners finds and changes the owners of a host's files.
type owners struct {
	root          string          // prefix of every path; "" except in tests
	tops          []string        // of the file systems
	skipped       map[string]bool // other mounts, and the files of containers
	hasContainers bool

	processes func() map[owner]string   // one process that each account has
	doubtful  func() map[owner][]string // the files that may be a container's
}

// owner is a user or a group.
type owner struct {
	kind workerapi.MissingKind
	id   int
}

// ownersHere returns the owners of this host. The files in foreign have the numbers of other systems.
func ownersHere(foreign []string) (owners, error) {
	table, err := mounts.Own()
	var tops, mounted []string
	for _, m := range table {
		mounted = append(mounted, m.Mountpoint)
		isLocal := m.Mountpoint == "/" || slices.Contains(localTypes, m.FSType)
		if top, _ := table.At(m.Mountpoint); top == m && isLocal && !strings.HasPrefix(m.Options, "ro") {
			tops = append(tops, m.Mountpoint)
		}
	}
	return newOwners("", tops, mounted, foreign), errs.Wrap(err, "list this host's file systems")
}

func newOwners(root string, tops, mounted, foreign []string) owners {
	data := supervisor.DataIn(root)
	foreign = slices.Concat(foreign, data.Stores)
	for _, bind := range data.Binds {
		bind = osfile.Follow(bind)
		showsHost := slices.ContainsFunc(systemFiles, func(dir string) bool { return mounts.Below(bind, root+dir) }) // as for a monitoring agent
		if !showsHost {
			foreign = append(foreign, bind)
		}
	}
	o := owners{root: root, skipped: map[string]bool{}, hasContainers: len(data.Stores) > 0, processes: sync.OnceValue(processesByOwner)}
	for i, dir := range foreign {
		foreign[i] = osfile.Follow(dir)
	}
	for _, dir := range slices.Concat(foreign, mounted) {
		o.skipped[dir] = true
	}
	o.tops = slices.DeleteFunc(tops, func(top string) bool { return below(top, foreign...) })
	o.doubtful = sync.OnceValue(o.findDoubtful)
	return o
}

// processesByOwner names a process of each user and group, outside containers.
func processesByOwner() map[owner]string {
	all := map[owner]string{}
	pids, _ := proc.All() // without /proc no worker runs
	for _, pid := range pids {
		status := proc.Status(pid)
		cgroup, err := proc.Cgroup(strconv.Itoa(pid))
		if err != nil || manager.IDIn(cgroup) != "" {
			continue
		}
		advice := fmt.Sprintf("end process %d (%s) and the others", pid, status.First("Name"))
		if unit := path.Base(cgroup); path.Ext(unit) == ".service" && path.Dir(cgroup) == "/system.slice" {
			advice = "run `systemctl stop " + workload.ShellWord(unit) + "`"
		}
		for key, kind := range map[string]workerapi.MissingKind{"Uid": workerapi.MissingUser, "Gid": workerapi.MissingGroup, "Groups": workerapi.MissingGroup} {
			for _, word := range status.Words(key) {
				id, _ := strconv.Atoi(word) // the kernel writes numbers
				all[owner{kind, id}] = cmp.Or(all[owner{kind, id}], advice)
			}
		}
	}
	return all
}

// obstacle is an obstacleFunc.
func (o owners) obstacle(kind workerapi.MissingKind, a accounts.Number, spare int) string {
	if advice := o.processes()[owner{kind, a.ID}]; advice != "" {
		return fmt.Sprintf("%s %s gets another number once nothing runs with it: %s, repeat the command, and start that again", kind, a.Name, advice)
	}
	if !o.hasContainers {
		return ""
	}
	own := []string{"/var/lib/" + a.Name, "/home/" + a.Name}
	if u, err := user.Lookup(a.Name); err == nil && strings.Count(u.HomeDir, "/") > 1 { // not a home such as /
		own = append(own, u.HomeDir)
	}
	doubtful := slices.DeleteFunc(slices.Clone(o.doubtful()[owner{kind, a.ID}]), func(file string) bool { return below(file, own...) })
	if len(doubtful) == 0 {
		return ""
	}
	const most = 5
	return fmt.Sprintf("these may belong to %s or to a container: %s; run `%smod -%c %d %s`, and `find / -xdev -%[4]cid %[7]d` for what still has the old number: give %[1]s only what no container uses",
		a.Name, strings.Join(doubtful[:min(most, len(doubtful))], ", "), kind, kind[0], spare, a.Name, a.ID)
}

// findDoubtful returns the topmost files of each owner outside the system's directories.
func (o owners) findDoubtful() map[owner][]string {
	all := map[owner][]string{}
	_ = o.walk(func(_ int, file string, st *unix.Stat_t) error { // a change would fail too, and say why
		file = strings.TrimPrefix(file, o.root)
		for _, who := range []owner{{workerapi.MissingUser, int(st.Uid)}, {workerapi.MissingGroup, int(st.Gid)}} {
			known := all[who]
			isInLast := len(known) > 0 && below(file, known[len(known)-1])
			if who.id != 0 && !isInLast && !below(file, systemFiles...) {
				all[who] = append(known, file)
			}
		}
		return nil
	})
	return all
}

// visitFunc is called for a file, with the descriptor of its directory.
type visitFunc func(dir int, file string, st *unix.Stat_t) error

// walk visits the files of the local file systems. It follows no link, even if somebody puts one in a directory's place.
func (o owners) walk(visit visitFunc) error {
	for _, top := range o.tops {
		if err := o.walkFrom(unix.AT_FDCWD, top, visit); err != nil {
			return err
		}
	}
	return nil
}

// nameIn returns how a file is named relative to a descriptor.
func nameIn(dir int, file string) string {
	if dir == unix.AT_FDCWD {
		return file
	}
	return path.Base(file)
}

func (o owners) walkFrom(dir int, file string, visit visitFunc) error {
	var st unix.Stat_t
	err := unix.Fstatat(dir, nameIn(dir, file), &st, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT)
	if err == nil {
		err = visit(dir, file, &st)
	}
	fd := -1
	if err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
		fd, err = unix.Openat(dir, nameIn(dir, file), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	}
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return &os.PathError{Op: "renumber", Path: file, Err: err}
	}
	if fd < 0 {
		return nil
	}
	opened := os.NewFile(uintptr(fd), file)
	defer opened.Close()
	names, err := opened.Readdirnames(-1)
	if err != nil {
		return errs.Except(err, os.ErrNotExist)
	}
	for _, name := range names {
		if inner := path.Join(file, name); !o.skipped[inner] {
			if err := o.walkFrom(fd, inner, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// newIDs has new numbers, by the old ones.
type newIDs struct{ users, groups map[int]int }

var aclAttributes = []string{"system.posix_acl_access", "system.posix_acl_default"}

// change gives the files their new owners, also in their ACLs.
func (o owners) change(ids newIDs) error {
	if len(ids.users)+len(ids.groups) == 0 {
		return nil
	}
	err := o.walk(func(dir int, file string, st *unix.Stat_t) error {
		isOwned := ids.users[int(st.Uid)] != 0 || ids.groups[int(st.Gid)] != 0
		hasACL := slices.ContainsFunc(aclAttributes, func(name string) bool {
			size, _ := unix.Lgetxattr(file, name, nil) // only a hint
			return size > 0
		})
		if !isOwned && !hasACL {
			return nil
		}
		fd, err := unix.Openat(dir, nameIn(dir, file), unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return ids.apply(fd)
	})
	if err != nil {
		return errs.New(errs.Failed, "%w", err).WithNext("remove the cause on that host, and repeat the command: it goes on with the same numbers")
	}
	unix.Sync() // no file may keep a number that the next step gives to another account
	return nil
}

// apply changes one file. The kernel takes its set-ID bits and capabilities for that, so it puts those back.
func (ids newIDs) apply(fd int) error {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	uid, gid := cmp.Or(ids.users[int(st.Uid)], int(st.Uid)), cmp.Or(ids.groups[int(st.Gid)], int(st.Gid))
	isOwned := uid != int(st.Uid) || gid != int(st.Gid)
	if st.Mode&unix.S_IFMT == unix.S_IFLNK {
		return unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH)
	}
	file := "/proc/self/fd/" + strconv.Itoa(fd)
	var err error
	if isOwned {
		const capabilities = "security.capability"
		granted := attribute(file, capabilities)
		if err = unix.Fchownat(fd, "", uid, gid, unix.AT_EMPTY_PATH); err == nil && st.Mode&(unix.S_ISUID|unix.S_ISGID) != 0 {
			err = unix.Chmod(file, st.Mode&0o7777)
		}
		if err == nil && len(granted) > 0 {
			err = unix.Setxattr(file, capabilities, granted, 0)
		}
	}
	for _, name := range aclAttributes {
		if acl := attribute(file, name); err == nil && ids.changeACL(acl) {
			err = unix.Setxattr(file, name, acl, 0)
		}
	}
	return err
}

// attribute returns an extended attribute, or nothing.
func attribute(file, name string) []byte {
	size, _ := unix.Getxattr(file, name, nil)
	value := make([]byte, max(size, 0))
	size, _ = unix.Getxattr(file, name, value)
	return value[:min(max(size, 0), len(value))]
}

// changeACL edits an ACL in the kernel's format, and reports whether that has changed it.
func (ids newIDs) changeACL(acl []byte) (changed bool) {
	const header, entry, namedUser, namedGroup = 4, 8, 2, 8
	for at := header; at+entry <= len(acl); at += entry {
		var changes map[int]int
		switch binary.LittleEndian.Uint16(acl[at:]) {
		case namedUser:
			changes = ids.users
		case namedGroup:
			changes = ids.groups
		}
		if to, has := changes[int(binary.LittleEndian.Uint32(acl[at+4:]))]; has {
			binary.LittleEndian.PutUint32(acl[at+4:], uint32(to))
			changed = true
		}
	}
	return changed
}
