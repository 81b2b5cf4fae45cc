package sockopt

import (
	"encoding/binary"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// Only sockets of one owner can share a port with SO_REUSEPORT, and routing rules can match the owner. CRIU's sockets are
// root's. Another owner travels among the options, at a level that no kernel has.
const ownerLevel = 0x64726f76

// Owner is the user and group of a socket. The zero Owner is root.
type Owner struct{ UID, GID int }

// ownerOption returns the option for a socket's owner, or none for root.
func ownerOption(fd int) ([]image.SocketOption, error) {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Uid == 0 && st.Gid == 0 {
		return nil, err
	}
	value := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, st.Uid), st.Gid)
	return []image.SocketOption{{Level: ownerLevel, Value: value}}, nil
}

// OwnerIn returns the owner that an option stands for, and false for any other option.
func OwnerIn(o image.SocketOption) (Owner, bool) {
	if o.Level != ownerLevel || len(o.Value) != 8 {
		return Owner{}, false
	}
	return Owner{int(binary.LittleEndian.Uint32(o.Value)), int(binary.LittleEndian.Uint32(o.Value[4:]))}, true
}

// OwnerAmong returns the owner of a socket with these options.
func OwnerAmong(options []image.SocketOption) Owner {
	for _, o := range options {
		if owner, is := OwnerIn(o); is {
			return owner
		}
	}
	return Owner{}
}

// Makes calls socket as the owner, on a thread that must be locked. A firewall's rules on users match the creator of a
// socket, which fchown(2) does not change.
func (o Owner) Makes(socket func() (int, error)) (int, error) {
	if o == (Owner{}) {
		return socket()
	}
	uid, _ := unix.SetfsuidRetUid(o.UID) // these calls report no errors
	gid, _ := unix.SetfsgidRetGid(o.GID)
	defer func() { _, _ = unix.Setfsuid(uid), unix.Setfsgid(gid) }()
	return socket()
}
