package volumes

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Identity identifies a directory across renames. It includes the birth time, because inode numbers are reused.
type Identity struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
	Born   int64  `json:"born,omitempty"` // ns; 0 where the file system does not say
}

// IsZero reports whether the identity is unknown.
func (i Identity) IsZero() bool { return i == Identity{} }

// same reports whether two identities are one directory's. Device numbers may change when the host boots.
func (i Identity) same(j Identity) bool {
	return i.Inode == j.Inode && i.Born == j.Born && (i.Born != 0 || i.Device == j.Device)
}

// Identify returns the identity of what stands at path.
func Identify(path string) (Identity, error) {
	var id Identity
	err := in("statx", path, func(dir int, name string) (err error) {
		id, err = identityOf(dir, name)
		return err
	})
	return id, err
}

// identityOf returns the identity of an entry of an open directory, or with "" its own.
func identityOf(dir int, name string) (Identity, error) {
	var st unix.Statx_t
	if err := unix.Statx(dir, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH, unix.STATX_INO|unix.STATX_BTIME, &st); err != nil {
		return Identity{}, err
	}
	id := Identity{Device: unix.Mkdev(st.Dev_major, st.Dev_minor), Inode: st.Ino}
	if st.Mask&unix.STATX_BTIME != 0 {
		id.Born = st.Btime.Sec*1e9 + int64(st.Btime.Nsec)
	}
	return id, nil
}

// Ownership is a directory's owner and mode.
type Ownership struct {
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
	Mode uint32 `json:"mode"` // with the set-id and sticky bits
}

func ownershipOf(path string) (Ownership, error) {
	var st unix.Stat_t
	err := in("lstat", path, func(dir int, name string) error { return unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) })
	if err != nil {
		return Ownership{}, err
	}
	return Ownership{UID: int(st.Uid), GID: int(st.Gid), Mode: st.Mode & 0o7777}, nil
}

// putOn applies the owner and mode to a directory. The zero value changes nothing.
func (d Ownership) putOn(path string) error {
	if d == (Ownership{}) {
		return nil
	}
	dir, err := openDir(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return errors.Join(dir.Chown(d.UID, d.GID), unix.Fchmod(int(dir.Fd()), d.Mode))
}

// closeToOthers makes a directory private to this process's user, until its real owner and mode arrive.
func closeToOthers(path string) error {
	changing()
	return Ownership{UID: os.Geteuid(), GID: os.Getegid(), Mode: 0o700}.putOn(path)
}
