package main

import (
	"math/rand/v2"
	"os"

	"golang.org/x/sys/unix"
)

var files = []kind{
	{"offset and flags", func(d *rand.Rand) {
		fd := create("offset", oneOf(d, unix.O_APPEND, unix.O_SYNC, unix.O_NOATIME|unix.O_CLOEXEC, unix.O_NONBLOCK))
		got(unix.Seek(fd, d.Int64N(1<<20), 0))
		got(unix.Dup(fd))
	}},
	{"path and directory", func(*rand.Rand) {
		got(unix.Open(".", unix.O_PATH, 0))
		got(unix.Open(".", unix.O_DIRECTORY, 0))
	}},
	{"its program with O_PATH", func(*rand.Rand) { got(unix.Open("/proc/self/exe", unix.O_PATH, 0)) }},
	{"its directory in /proc", func(*rand.Rand) { got(unix.Open("/proc/self", unix.O_RDONLY, 0)) }},
	{"named semaphore", func(*rand.Rand) { // as sem_open makes it
		must(unix.Close(mapped("/dev/shm/sem.XXXXXX", unix.MAP_SHARED)))
		must(os.Link("/dev/shm/sem.XXXXXX", "/dev/shm/sem.named"))
		must(os.Remove("/dev/shm/sem.XXXXXX"))
	}},
	{"deleted file", func(*rand.Rand) { create("deleted", 0); must(os.Remove("deleted")) }},
	{"flock", func(d *rand.Rand) { must(unix.Flock(create("flock", 0), oneOf(d, unix.LOCK_SH, unix.LOCK_EX))) }},
	{"POSIX locks", func(d *rand.Rand) { lock(d, create("posix", 0), unix.F_SETLK, 3) }},
	{"POSIX locks on a shared mapping", func(d *rand.Rand) { lock(d, mapped("shared", unix.MAP_SHARED), unix.F_SETLK, 70) }},
	{"POSIX locks on a private mapping", func(d *rand.Rand) { lock(d, mapped("private", unix.MAP_PRIVATE), unix.F_SETLK, 2) }},
	{"locks of an open file", func(d *rand.Rand) { lock(d, mapped("ofd", unix.MAP_SHARED), unix.F_OFD_SETLK, 2) }},
	{"FIFO that waits for a writer", func(d *rand.Rand) { resize(d, fifo("waits")) }},
	{"blocking FIFO that waits for a writer", func(*rand.Rand) { must(unix.SetNonblock(fifo("blocks"), false)) }},
	{"FIFO whose writer has left", func(d *rand.Rand) {
		fifo("left")
		w := got(unix.Open("left", unix.O_WRONLY, 0))
		got(unix.Write(w, make([]byte, oneOf(d, 0, 100))))
		must(unix.Close(w))
	}},
	{"FIFO with its writer", func(*rand.Rand) { fifo("written"); got(unix.Open("written", unix.O_WRONLY, 0)) }},
	{"pipe", func(d *rand.Rand) {
		var ends [2]int
		must(unix.Pipe2(ends[:], oneOf(d, 0, unix.O_NONBLOCK)))
		resize(d, ends[0])
		got(unix.Write(ends[1], make([]byte, d.IntN(4096))))
		got(unix.FcntlInt(uintptr(ends[0]), unix.F_SETOWN, os.Getpid()))
		got(unix.FcntlInt(uintptr(ends[0]), unix.F_SETSIG, int(unix.SIGWINCH)))
	}},
	{"eventfd", func(d *rand.Rand) { got(unix.Eventfd(d.UintN(100), 0)) }},
	{"eventfd as a semaphore", func(d *rand.Rand) { got(unix.Eventfd(2+d.UintN(100), unix.EFD_SEMAPHORE)) }},
	{"signalfd", func(*rand.Rand) { got(unix.Signalfd(-1, &unix.Sigset_t{Val: [16]uint64{1 << (unix.SIGUSR2 - 1)}}, 0)) }},
	{"epoll", func(d *rand.Rand) {
		poll := got(unix.EpollCreate1(0))
		for _, fd := range []int{got(unix.Eventfd(0, 0)), fifo("polled")} {
			events := unix.EPOLLIN | oneOf[uint32](d, 0, unix.EPOLLET, unix.EPOLLONESHOT)
			must(unix.EpollCtl(poll, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events, Fd: d.Int32()}))
		}
	}},
	{"inotify", func(d *rand.Rand) {
		must(os.Mkdir("watched", 0o700))
		got(unix.InotifyAddWatch(got(unix.InotifyInit1(0)), "watched", oneOf[uint32](d, unix.IN_CREATE, unix.IN_DELETE|unix.IN_MOVE)))
	}},
	{"sealed memfd", func(d *rand.Rand) {
		fd := got(unix.MemfdCreate("sealed", unix.MFD_ALLOW_SEALING))
		must(unix.Ftruncate(fd, 8192))
		got(unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, oneOf(d, unix.F_SEAL_GROW, unix.F_SEAL_SHRINK|unix.F_SEAL_WRITE)))
	}},
}

func create(name string, flags int) int {
	fd := got(unix.Open(name, unix.O_RDWR|unix.O_CREAT|flags, 0o600))
	must(unix.Ftruncate(fd, 8192))
	return fd
}

func mapped(name string, how int) int {
	fd := create(name, 0)
	got(unix.Mmap(fd, 0, 8192, unix.PROT_READ|unix.PROT_WRITE, how))
	return fd
}

func lock(d *rand.Rand, fd, how int, ranges int64) {
	for i := range ranges {
		l := unix.Flock_t{Type: oneOf[int16](d, unix.F_RDLCK, unix.F_WRLCK), Start: 100 * i, Len: 1 + d.Int64N(50)}
		if i == ranges-1 {
			l.Len = 0 // to the end
		}
		must(unix.FcntlFlock(uintptr(fd), how, &l))
	}
}

func fifo(name string) int {
	must(unix.Mkfifo(name, 0o600))
	return got(unix.Open(name, unix.O_RDONLY|unix.O_NONBLOCK, 0))
}

func resize(d *rand.Rand, pipe int) {
	got(unix.FcntlInt(uintptr(pipe), unix.F_SETPIPE_SZ, oneOf(d, 8192, 1<<17)))
}
