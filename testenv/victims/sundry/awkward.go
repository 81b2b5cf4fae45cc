package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// awkward kinds are never drawn: they are refused, do not hold still, or change how the tree is restored.
var awkward = []kind{
	{"ending threads", func(*rand.Rand) {
		for range 3 {
			go relay()
		}
	}},
	{"unread event", func(*rand.Rand) {
		got(unix.InotifyAddWatch(got(unix.InotifyInit1(0)), ".", unix.IN_CREATE))
		create("news", 0)
	}},
	{"watch for reads", func(*rand.Rand) {
		create("read", 0)
		got(unix.InotifyAddWatch(got(unix.InotifyInit1(0)), "read", unix.IN_OPEN|unix.IN_ACCESS))
	}},
	{"queues", queues},
	{"busy listener", busyListener},
	{"client of the busy listener", busyClient},
	{"packet pipe", func(*rand.Rand) { must(unix.Pipe2(make([]int, 2), unix.O_DIRECT)) }},
	{"packet FIFO", func(*rand.Rand) { got(unix.FcntlInt(uintptr(fifo("packets")), unix.F_SETFL, unix.O_DIRECT)) }},
	{"console", func(*rand.Rand) {
		master := got(unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY, 0))
		must(unix.IoctlSetPointerInt(master, unix.TIOCSPTLCK, 0))
		slave := fmt.Sprint("/dev/pts/", got(unix.IoctlGetUint32(master, unix.TIOCGPTN)))
		got(unix.Open(slave, unix.O_RDWR|unix.O_NOCTTY, 0))
		must(os.WriteFile("/dev/console", nil, 0o600))
		must(unix.Mount(slave, "/dev/console", "", unix.MS_BIND, ""))
	}},
}

// relay starts its successor and ends its thread.
func relay() {
	runtime.LockOSThread()
	time.Sleep(50 * time.Microsecond)
	go relay()
}
