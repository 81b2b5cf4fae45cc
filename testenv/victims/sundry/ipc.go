package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// queues makes POSIX message queues and System V objects. Whenever the file "check" appears, it describes them, and writes
// into the file "result" whether they are as they were.
func queues(*rand.Rand) {
	unlinked := messageQueue("jobs", unix.O_RDWR, 2, "gone")
	call(unix.SYS_MQ_UNLINK, text("jobs"))
	writer := messageQueue("jobs", unix.O_WRONLY|unix.O_NONBLOCK, 5, "low", "", "high", "low again", "high again")
	must(unix.Fchown(writer, 4711, 4712))
	must(unix.Fchmod(writer, 0o640))
	must(unix.Close(messageQueue("closed", unix.O_RDWR, 3, "kept")))
	must(os.Mkdir("/dev/shm/mqueue", 0o755))
	must(unix.Mount("mqueue", "/dev/shm/mqueue", "mqueue", 0, "")) // as in a container
	poll := got(unix.EpollCreate1(0))
	must(unix.EpollCtl(poll, unix.EPOLL_CTL_ADD, unlinked, &unix.EpollEvent{Events: unix.EPOLLIN}))
	set, queue := givenAway()
	describe := func() string {
		ready := got(unix.EpollWait(poll, make([]unix.EpollEvent, 1), 0))
		flags := []int{got(unix.FcntlInt(uintptr(writer), unix.F_GETFL, 0)), got(unix.FcntlInt(uintptr(unlinked), unix.F_GETFL, 0))}
		for i := range flags {
			flags[i] &= unix.O_ACCMODE | unix.O_NONBLOCK
		}
		all := []string{fmt.Sprint(ready, flags, len(got(os.ReadDir("/dev/shm/mqueue")))), describeQueue(unlinked), describeSystemV(set, queue)}
		for _, name := range []string{"jobs", "closed"} {
			fd := int(call(unix.SYS_MQ_OPEN, text(name), unix.O_RDWR))
			all = append(all, fmt.Sprint(describeQueue(fd), inodeOf(fd) == inodeOf(writer)))
			must(unix.Close(fd))
		}
		return strings.Join(all, "\n")
	}
	was := describe()
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			if os.Remove("check") != nil {
				continue
			}
			result := "right"
			if is := describe(); is != was {
				result = "they were\n" + was + "\nand are\n" + is
			}
			must(os.WriteFile("result", []byte(result), 0o600))
		}
	}()
}

func text(s string) uintptr { return pinned(got(unix.BytePtrFromString(s))) }

func inodeOf(fd int) uint64 {
	var st unix.Stat_t
	must(unix.Fstat(fd, &st))
	return st.Ino
}

// messageSize is that of each POSIX queue.
const messageSize = 48

// messageQueue makes a queue with messages, of which those that begin with "high" are urgent.
func messageQueue(name string, flags, room int, messages ...string) int {
	fd := call(unix.SYS_MQ_OPEN, text(name), uintptr(flags|unix.O_CREAT|unix.O_EXCL), 0o600, pinned(&[8]int64{1: int64(room), 2: messageSize}))
	for _, m := range messages {
		call(unix.SYS_MQ_TIMEDSEND, fd, text(m), uintptr(len(m)), uintptr(7*strings.Count(m, "high")))
	}
	return int(fd)
}

// describeQueue takes the messages of a queue, and puts them back.
func describeQueue(fd int) string {
	var st unix.Stat_t
	must(unix.Fstat(fd, &st))
	attributes := new([8]int64)
	call(unix.SYS_MQ_GETSETATTR, uintptr(fd), 0, pinned(attributes))
	var messages []string
	var priorities []uint32
	for range attributes[3] {
		room, priority := new([messageSize]byte), new(uint32)
		n := call(unix.SYS_MQ_TIMEDRECEIVE, uintptr(fd), pinned(room), messageSize, pinned(priority))
		messages, priorities = append(messages, string(room[:n])), append(priorities, *priority)
	}
	for i, m := range messages {
		call(unix.SYS_MQ_TIMEDSEND, uintptr(fd), text(m), uintptr(len(m)), uintptr(priorities[i]))
	}
	return fmt.Sprintf("%o %d:%d %d links %v %q %v", st.Mode, st.Uid, st.Gid, st.Nlink, attributes[1:4], messages, priorities)
}

// systemVStatus has room for struct semid64_ds and struct msqid64_ds. The former goes on with the time of its last use.
type systemVStatus struct {
	unix.SysvIpcPerm
	used int64
	_    [15]int64
}

// systemVMessage is a struct msgbuf.
type systemVMessage struct {
	kind int64
	text [8]byte
}

// givenAway makes a semaphore set and a message queue as one user, and gives them to another.
func givenAway() (set, queue uintptr) {
	const keep = ^uintptr(0)
	call(unix.SYS_SEMGET, unix.IPC_PRIVATE, 1, 0o600) // so that the next is not the first
	call(unix.SYS_SETRESGID, keep, 1235, keep)
	call(unix.SYS_SETRESUID, keep, 1234, keep)
	set, queue = call(unix.SYS_SEMGET, 77, 3, unix.IPC_CREAT|0o660), call(unix.SYS_MSGGET, 78, unix.IPC_CREAT|0o620)
	call(unix.SYS_SETRESUID, keep, 0, keep)
	call(unix.SYS_SETRESGID, keep, 0, keep)
	call(unix.SYS_SEMOP, set, pinned(&[2][3]int16{{0, 2, 0}, {2, 5, 0}}), 2)
	for kind := range int64(2) {
		call(unix.SYS_MSGSND, queue, pinned(&systemVMessage{2 - kind, [8]byte{'a' + byte(kind)}}), 3)
	}
	s := new(systemVStatus)
	call(unix.SYS_SEMCTL, set, 0, unix.IPC_STAT, pinned(s))
	s.Uid = 4711
	call(unix.SYS_SEMCTL, set, 0, unix.IPC_SET, pinned(s))
	call(unix.SYS_MSGCTL, queue, unix.IPC_STAT, pinned(s))
	s.Gid = 4712
	call(unix.SYS_MSGCTL, queue, unix.IPC_SET, pinned(s))
	return set, queue
}

func describeSystemV(set, queue uintptr) string {
	const getAll = 13
	ofSet, ofQueue, values := new(systemVStatus), new(systemVStatus), new([3]uint16)
	call(unix.SYS_SEMCTL, set, 0, unix.IPC_STAT, pinned(ofSet))
	call(unix.SYS_SEMCTL, set, 0, getAll, pinned(values))
	call(unix.SYS_MSGCTL, queue, unix.IPC_STAT, pinned(ofQueue))
	messages := make([]systemVMessage, 2)
	for i := range messages {
		call(unix.SYS_MSGRCV, queue, pinned(&messages[i]), unsafe.Sizeof(messages[i].text), 0, unix.IPC_NOWAIT)
	}
	for m := range slices.Values(messages) {
		call(unix.SYS_MSGSND, queue, pinned(&m), 3)
	}
	return fmt.Sprint(ofSet.SysvIpcPerm, ofSet.used != 0, *values, ofQueue.SysvIpcPerm, messages)
}
