package inject

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// HideBacklog makes CRIU overlook what waits in the unaccepted connections of these unix sockets (socktab.HideBacklog). CRIU
// must be about to list the sockets. HideBacklog returns when it is traced, which lasts until it has been told of all.
//
// This uses ptrace because CRIU must not have a seccomp filter yet if the tree has one.
func (i *Injector) HideBacklog(ctx context.Context, criu int, inodes []uint32) error {
	file, err := jsonFile(inodes)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Pid: criu, HideBacklog: true}, int(file.Fd()))
	return err
}

func startHidingBacklog(criu, order int) error {
	var inodes []uint32
	if err := readJSON(order, &inodes); err != nil {
		return err
	}
	unseen := map[uint32]bool{}
	for _, inode := range inodes {
		unseen[inode] = true
	}
	attached := make(chan error, 1)
	go func() {
		// After an error CRIU goes on untraced, and refuses the connections itself.
		_ = asTracer(func() error {
			t := &thread{tid: criu, yields: true}
			err := ptrace(unix.PTRACE_SEIZE, criu, 0, unix.PTRACE_O_TRACESYSGOOD)
			if err == nil {
				err = t.stop(callWithin)
			}
			attached <- err
			if err != nil {
				return err
			}
			t.blocks = true
			return errors.Join(t.hideBacklog(unseen), unix.PtraceDetach(criu))
		})
	}()
	if err := <-attached; err != nil {
		return fmt.Errorf("trace CRIU: %w", err)
	}
	return nil
}

// syscallInfo is struct ptrace_syscall_info. At the exit from a call, number is its result.
type syscallInfo struct {
	op     uint8
	_      [23]byte
	number int64
	args   [7]uint64
}

// hideBacklog follows CRIU's system calls, and edits what it receives until no socket is unseen.
func (t *thread) hideBacklog(unseen map[uint32]bool) error {
	memory, err := os.OpenFile(proc.Path(t.tid, "mem"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	var entered syscallInfo
	for len(unseen) > 0 {
		call, err := t.nextSyscallStop()
		switch {
		case err != nil:
			return err
		case call.op == unix.PTRACE_SYSCALL_INFO_ENTRY && call.number == unix.SYS_PTRACE: // it is past the sockets
			return nil
		case call.op == unix.PTRACE_SYSCALL_INFO_ENTRY:
			entered = call
		case entered.number == unix.SYS_RECVMSG && call.number > 0:
			if err := editReceived(memory, int64(entered.args[1]), call.number, unseen); err != nil {
				return err
			}
		}
	}
	return nil
}

// nextSyscallStop lets the thread run until it enters or leaves a system call.
func (t *thread) nextSyscallStop() (call syscallInfo, _ error) {
	for signal := 0; ; {
		if err := unix.PtraceSyscall(t.tid, signal); err != nil {
			return call, err
		}
		ws, err := t.wait(stepWithin)
		if err != nil {
			return call, err
		}
		if ws.StopSignal() == syscallStop {
			break
		}
		signal = signalOf(ws)
	}
	_, _, e := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO, uintptr(t.tid), unsafe.Sizeof(call), uintptr(unsafe.Pointer(&call)), 0, 0)
	if e != 0 {
		return call, e
	}
	return call, nil
}

// editReceived edits the size bytes that a recvmsg has put into the first buffer of the struct msghdr at header.
func editReceived(memory *os.File, header, size int64, unseen map[uint32]bool) error {
	var err error
	word := func(at int64) int64 {
		var b [8]byte
		_, failed := memory.ReadAt(b[:], at)
		err = errors.Join(err, failed)
		return int64(binary.NativeEndian.Uint64(b[:]))
	}
	vector := word(header + int64(unsafe.Offsetof(unix.Msghdr{}.Iov)))
	buffer, room := word(vector), word(vector+8)
	if err != nil || size > room {
		return err
	}
	reply := make([]byte, size)
	if _, err := memory.ReadAt(reply, buffer); err != nil {
		return err
	}
	edited := socktab.HideBacklog(reply, unseen)
	if len(edited) == 0 {
		return nil
	}
	for _, inode := range edited {
		delete(unseen, inode)
	}
	_, err = memory.WriteAt(reply, buffer)
	return err
}
