package volumes

import (
	"cmp"
	"encoding/binary"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// The format of an ACL is that of linux/posix_acl_xattr.h: a header, and entries with a tag, permissions and an id.
const (
	aclAttribute        = "system.posix_acl_access"
	defaultACLAttribute = "system.posix_acl_default"

	headerSize, entrySize = 4, 8

	namedUser   = 0x02
	owningGroup = 0x04
	namedGroup  = 0x08
)

// Permission bits.
const (
	mayRead   = 4
	maySearch = 1
)

type aclEntry struct {
	tag  uint16
	bits uint32
	id   int
}

func parseEntry(raw []byte) aclEntry {
	order := binary.LittleEndian
	return aclEntry{tag: order.Uint16(raw), bits: uint32(order.Uint16(raw[2:])), id: int(order.Uint32(raw[4:]))}
}

func parseACL(acl []byte) (all []aclEntry) {
	for at := headerSize; at+entrySize <= len(acl); at += entrySize {
		all = append(all, parseEntry(acl[at:]))
	}
	return all
}

// without returns an ACL without the entries that drop selects.
func without(acl []byte, drop func(aclEntry) bool) []byte {
	kept := slices.Clone(acl[:min(len(acl), headerSize)])
	for at := headerSize; at+entrySize <= len(acl); at += entrySize {
		if !drop(parseEntry(acl[at:])) {
			kept = append(kept, acl[at:at+entrySize]...)
		}
	}
	return kept
}

// person is a user with its groups.
type person struct {
	name   string
	uid    int
	groups []int
}

// may reports whether the person has one of the permission bits, by the algorithm of acl(5).
func (who person) may(p workerapi.PathAccess, bits uint32) bool {
	if who.uid == p.UID {
		return p.Mode>>6&bits != 0
	}
	mask, entries := p.Mode>>3&7, parseACL(p.ACL) // with an ACL, the group's bits are its mask
	if len(entries) == 0 {
		entries = []aclEntry{{tag: owningGroup, bits: mask}}
	}
	inGroup, granted := false, uint32(0)
	for _, e := range entries {
		switch {
		case e.tag == namedUser && e.id == who.uid:
			return e.bits&mask&bits != 0
		case e.tag == owningGroup && slices.Contains(who.groups, p.GID), e.tag == namedGroup && slices.Contains(who.groups, e.id):
			inGroup = true
			granted |= e.bits
		}
	}
	if inGroup {
		return granted&mask&bits != 0
	}
	return p.Mode&bits != 0
}

// ApplyAccess gives an open directory these permissions. It removes ACLs that the directory has inherited.
func ApplyAccess(dir *os.File, p workerapi.PathAccess) error {
	fd := int(dir.Fd())
	set := func(name string, value []byte) error {
		if len(value) == 0 {
			return errs.Except(unix.Fremovexattr(fd, name), unix.ENODATA, unix.EOPNOTSUPP)
		}
		return unix.Fsetxattr(fd, name, value, 0)
	}
	if err := cmp.Or(dir.Chown(p.UID, p.GID), set(aclAttribute, p.ACL), set(defaultACLAttribute, p.DefaultACL)); err != nil {
		return err
	}
	return unix.Fchmod(fd, p.Mode) // last: without its ACL, the mask would be the group's permissions
}
