package sysv

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Kinds of objects, by their files in /proc/sysvipc.
const (
	Semaphores = "sem"
	Messages   = "msg"
	Memory     = "shm"
)

// Object is a semaphore set, a message queue or a segment, with its creator. The creator has the owner's rights, and
// cannot be changed.
type Object struct {
	Kind string `json:"kind"`
	ID   int    `json:"id"`
	CUID uint32 `json:"cuid"`
	CGID uint32 `json:"cgid"`
	// Used says that semop(2) was called on a set. Programs take that to mean that its values are initialized.
	Used bool `json:"used,omitempty"`

	uid, gid uint32
	size     int // of a set
}

func (o Object) String() string {
	return fmt.Sprint("System V ", map[string]string{Semaphores: "semaphore set ", Messages: "message queue ", Memory: "segment "}[o.Kind], o.ID)
}

// NeedsCreator reports whether somebody would lose rights if root became the creator.
func (o Object) NeedsCreator() bool {
	return o.CUID != 0 && (o.CUID != o.uid || o.CGID != o.gid)
}

// Objects lists the System V objects of the given kinds.
func Objects(kinds ...string) (all []Object, err error) {
	for _, kind := range kinds {
		at := map[string]int{Semaphores: 4, Messages: 7, Memory: 7}[kind] // the columns uid, gid, cuid and cgid, and then a time
		rows, err := table(kind, at+5)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			o := Object{Kind: kind, ID: int(r[1]), uid: uint32(r[at]), gid: uint32(r[at+1]), CUID: uint32(r[at+2]), CGID: uint32(r[at+3])}
			if kind == Semaphores {
				o.size, o.Used = int(r[3]), r[at+4] != 0
			}
			all = append(all, o)
		}
	}
	return all, nil
}

// Commands of semctl(2), from include/uapi/linux/sem.h.
const (
	getPid   = 11
	getValue = 12
	getAll   = 13
	setAll   = 17
)

// status has room for struct semid64_ds and struct msqid64_ds.
type status struct {
	unix.SysvIpcPerm
	_ [16]uint64
}

// operation is struct sembuf.
type operation struct {
	number    uint16
	by, flags int16
}

// Renew restores the original creators of semaphore sets and message queues that root has recreated, and marks sets as
// used. It does so by creating them once more, so nobody may use them meanwhile. It changes the calling thread's
// credentials for a moment.
func Renew(wanted []Object) error {
	there, err := Objects(Semaphores, Messages)
	if err != nil {
		return err
	}
	for _, w := range wanted {
		i := slices.IndexFunc(there, func(o Object) bool { return o.Kind == w.Kind && o.ID == w.ID })
		if i < 0 {
			return fmt.Errorf("%s is missing", w)
		}
		switch w.size = there[i].size; {
		case there[i].CUID == w.CUID && there[i].CGID == w.CGID:
		case w.Kind == Semaphores:
			err = w.renewSet()
		default:
			err = w.renewQueue()
		}
		if err == nil && w.Used {
			err = w.touch()
		}
		if err != nil {
			return fmt.Errorf("give %s its creator: %w", w, err)
		}
	}
	return nil
}

// control calls semctl(2) on a whole set, or msgctl(2).
func (o Object) control(command int, argument unsafe.Pointer) error {
	var e unix.Errno
	if o.Kind == Semaphores {
		_, _, e = unix.Syscall6(unix.SYS_SEMCTL, uintptr(o.ID), 0, uintptr(command), uintptr(argument), 0, 0)
	} else {
		_, _, e = unix.Syscall(unix.SYS_MSGCTL, uintptr(o.ID), uintptr(command), uintptr(argument))
	}
	return failure(e)
}

func failure(e unix.Errno) error {
	if e != 0 {
		return e
	}
	return nil
}

// replace removes the object, and has its creator make an empty one with the same id, key, owner, mode and limit.
func (o Object) replace(get func(key, flags uintptr) (id, _ uintptr, e unix.Errno)) error {
	var s status
	if err := o.control(unix.IPC_STAT, unsafe.Pointer(&s)); err != nil {
		return err
	}
	next := "/proc/sys/kernel/" + o.Kind + "_next_id"
	pending, err := os.ReadFile(next)
	if err != nil {
		return err
	}
	if err := errors.Join(o.control(unix.IPC_RMID, nil), os.WriteFile(next, fmt.Append(nil, o.ID), 0)); err != nil {
		return err
	}
	err = actAs(o.CUID, o.CGID, func() error {
		id, _, e := get(uintptr(s.Key), unix.IPC_CREAT|unix.IPC_EXCL)
		if e == 0 && int(id) != o.ID {
			return fmt.Errorf("it has got the id %d", id)
		}
		return failure(e)
	})
	if err == nil && pending[0] != '-' {
		err = os.WriteFile(next, pending, 0)
	}
	if err != nil {
		return err
	}
	return o.control(unix.IPC_SET, unsafe.Pointer(&s))
}

// actAs calls f with other effective ids on the calling thread alone.
func actAs(uid, gid uint32, f func() error) error {
	const keep = ^uintptr(0)
	set := func(call uintptr, id int) error {
		_, _, e := unix.RawSyscall(call, keep, uintptr(id), keep)
		return failure(e)
	}
	user, group := unix.Geteuid(), unix.Getegid()
	dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0) // changing ids clears this flag for the whole process
	if err = errors.Join(err, set(unix.SYS_SETRESGID, int(gid)), set(unix.SYS_SETRESUID, int(uid))); err == nil {
		err = f()
	}
	err = errors.Join(err, set(unix.SYS_SETRESUID, user), set(unix.SYS_SETRESGID, group))
	if dumpable == 1 {
		err = errors.Join(err, unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0))
	}
	return err
}

func (o Object) renewSet() error {
	values := make([]uint16, o.size)
	if err := o.control(getAll, unsafe.Pointer(&values[0])); err != nil {
		return err
	}
	err := o.replace(func(key, flags uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.Syscall(unix.SYS_SEMGET, key, uintptr(o.size), flags)
	})
	if err != nil {
		return err
	}
	return o.control(setAll, unsafe.Pointer(&values[0]))
}

// touch makes an operation on a set that changes no value.
func (o Object) touch() error {
	value, _, e := unix.Syscall6(unix.SYS_SEMCTL, uintptr(o.ID), 0, getValue, 0, 0, 0)
	if e != 0 {
		return e
	}
	both := [2]operation{{0, -int16(value), unix.IPC_NOWAIT}, {0, int16(value), unix.IPC_NOWAIT}}
	_, _, e = unix.Syscall(unix.SYS_SEMOP, uintptr(o.ID), uintptr(unsafe.Pointer(&both)), uintptr(len(both)))
	return failure(e)
}

func (o Object) renewQueue() error {
	const typeSize = 8 // a message begins with its type
	var messages [][]byte
	for room := make([]byte, typeSize+8192); ; {
		n, _, e := unix.Syscall6(unix.SYS_MSGRCV, uintptr(o.ID), uintptr(unsafe.Pointer(&room[0])), uintptr(len(room)-typeSize), 0, unix.IPC_NOWAIT, 0)
		if e == unix.ENOMSG {
			break
		}
		switch e {
		case 0:
			messages = append(messages, slices.Clone(room[:typeSize+n]))
		case unix.E2BIG:
			room = make([]byte, 2*len(room))
		default:
			return e
		}
	}
	err := o.replace(func(key, flags uintptr) (uintptr, uintptr, unix.Errno) {
		return unix.Syscall(unix.SYS_MSGGET, key, flags, 0)
	})
	for _, m := range messages {
		if err == nil {
			_, _, e := unix.Syscall6(unix.SYS_MSGSND, uintptr(o.ID), uintptr(unsafe.Pointer(&m[0])), uintptr(len(m)-typeSize), unix.IPC_NOWAIT, 0, 0)
			err = failure(e)
		}
	}
	return err
}
