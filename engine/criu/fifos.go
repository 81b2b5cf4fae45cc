package criu

import (
	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// markUnwritten marks the FIFOs that the frozen tree only reads, and in which it finds neither data nor a hang-up.
func markUnwritten(m members, fifos []image.FIFO) error {
	used := map[uint64]bool{} // by pipe
	for i := range fifos {
		p := &fifos[i]
		events := int16(unix.POLLHUP) // unless it is looked at
		if p.Flags&(unix.O_ACCMODE|unix.O_PATH) == unix.O_RDONLY {
			err := m.with(p.ID, func(fd int) (err error) {
				if p.Size, err = unix.FcntlInt(uintptr(fd), unix.F_GETPIPE_SZ, 0); err == nil {
					events, err = pollNow(fd)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		used[p.Pipe] = used[p.Pipe] || events != 0
	}
	for i, p := range fifos {
		fifos[i].Unwritten = !used[p.Pipe]
	}
	return nil
}

// pollNow returns what poll(2) says of a descriptor that is to be read.
func pollNow(fd int) (events int16, err error) {
	asked := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	for err = unix.EINTR; err == unix.EINTR; {
		_, err = unix.Poll(asked, 0)
	}
	return asked[0].Revents, err
}

// finishFIFO gives a FIFO that CRIU has opened as a regular file its flags and its size.
func finishFIFO(fd int, p image.FIFO) error {
	if err := unix.SetNonblock(fd, p.Flags&unix.O_NONBLOCK != 0); err != nil {
		return err
	}
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETPIPE_SZ, p.Size)
	return err
}
