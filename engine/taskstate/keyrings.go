package taskstate

import (
	"encoding/binary"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// OwnKeyring gives the calling thread a new session keyring, unless the kernel has no keys. A tree that shared the
// worker's would see the keys of others, and be refused for them.
func OwnKeyring() error {
	if _, _, e := unix.Syscall(unix.SYS_KEYCTL, unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0); e != 0 && e != unix.ENOSYS {
		return fmt.Errorf("make a session keyring: %w", e)
	}
	return nil
}

// keyringSlots is how many keys the first node of a keyring has room for (ASSOC_ARRAY_FAN_OUT).
const keyringSlots = 16

// keyringFields are read once for each session keyring that is not empty.
type keyringFields struct {
	count field
	names [keyringSlots]field // the length of each key's description in two bytes, and then its first six
}

func newKeyringFields(task *bpf.Object) *keyringFields {
	keyring := task.Follow("task_struct", "cred").Follow("cred", "session_keyring")
	node := keyring.FollowTagged("key", "keys.root", 0)
	f := &keyringFields{count: keyring.Field("key", "keys.nr_leaves_on_tree")}
	for i := range f.names {
		f.names[i] = node.FollowTagged("assoc_array_node", "slots", int32(i)).Field("key", "len_desc")
	}
	return f
}

// hasOwnKeys reports whether a thread's session keyring has more than what its host has put there.
func (k *kernel) hasOwnKeys(tid int) (has bool, err error) {
	err = k.keyrings.OfThread(tid, func(r bpf.Record) {
		var ofHost uint64
		for _, name := range k.keyring.names {
			word := binary.LittleEndian.AppendUint64(nil, name.Of(r))
			if isHostsKey(int(binary.LittleEndian.Uint16(word)), string(word[2:])) {
				ofHost++
			}
		}
		has = k.keyring.count.Of(r) > ofHost
	})
	return has, err
}

// isHostsKey reports whether a key, by the length and the start of its description, is one that services get without
// asking. systemd adds the unit's invocation id, which programs take from their environment. A login links the user's
// keyring, which belongs to the host like the user's files.
func isHostsKey(length int, start string) bool {
	const invocation = "invocation_id"
	return length == len(invocation) && strings.HasPrefix(invocation, start) || strings.HasPrefix(start, "_uid.")
}
