package suites

import "strings"

// stressorLines are the stressors with options that keep them small. A name before a colon tells two runs of one apart.
var stressorLines = []string{
	// memory
	"vm --vm-bytes 24M --vm-keep",
	"mmap --mmap-bytes 8M",
	"mmap-file: mmap --mmap-bytes 4M --mmap-file --mmap-mprotect",
	"mremap --mremap-bytes 8M",
	"brk --brk-bytes 24M",
	"malloc --malloc-bytes 64K --malloc-max 512 --malloc-touch",
	"mmapfork --mmapfork-bytes 1M",
	"msync --msync-bytes 4M",
	"pagemove --pagemove-bytes 1M",
	"vm-rw --vm-rw-bytes 1M",
	"shm --shm-bytes 1M --shm-objs 4",
	"shm-sysv --shm-sysv-bytes 1M --shm-sysv-segs 4",
	"memfd --memfd-bytes 2M --memfd-fds 8",
	"madvise", "mlock", "stack", "mprotect", "mmapfixed", "mmapaddr", "vm-splice", "stackmmap", "seal",
	// files and locks
	"hdd --hdd-bytes 8M",
	"fallocate --fallocate-bytes 4M",
	"dentry --dentries 128",
	"copy-file --copy-file-bytes 128M",
	"sendfile --sendfile-size 1M",
	"seek --seek-size 4M",
	"fpunch --fpunch-bytes 4M",
	"dir --dir-dirs 64",
	"aiol --aiol-requests 4",
	"aio --aio-requests 4",
	"rename", "flock", "lockf", "lockofd", "fcntl", "xattr", "chmod", "utime", "inotify",
	// pipes, sockets and IPC
	"fifo --fifo-readers 2",
	"epoll --epoll-sockets 64",
	"epoll-ipv4: epoll --epoll-sockets 64 --epoll-domain ipv4",
	"pty --pty-max 8",
	"splice", "pipe", "tee", "mq", "msg", "sem", "sem-sysv", "futex", "eventfd", "poll", "sock", "udp", "sockpair", "sockfd",
	// timers and signals
	"timer --timer-freq 200",
	"timerfd --timerfd-freq 200 --timerfd-fds 4",
	"itimer --itimer-freq 200",
	"nanosleep --nanosleep-threads 2 --nanosleep-method ms",
	"alarm", "signal", "sigq", "sigfd", "sigsuspend", "sigpending", "sigchld", "sigio", "sigsegv",
	// processes and threads
	"clone --clone-max 4",
	"pthread --pthread-max 8",
	"exec --exec-max 2",
	"zombie --zombie-max 8",
	"fork", "vfork", "wait", "spawn", "mutex", "pidfd",
	// registers
	"cpu --cpu-load 10",
	"fp", "vecfp", "vecwide", "context",
}

// stressorRefusals lists the stressors that have a state which cannot move, with the doctor's words for it.
var stressorRefusals = map[string][]string{
	"clone":    {"lives in a user namespace below the service's own"},
	"pipe":     {"has a pipe in packet mode"},
	"sem-sysv": {"SEM_UNDO"},
	"sock":     {"has mapped a TCP socket"},
	"vm-rw":    {"has its whole memory (CLONE_VM) in common"},
}

func stressors() (all []program) {
	for _, line := range stressorLines {
		name, args, named := strings.Cut(line, ": ")
		if !named {
			name, args = strings.Fields(line)[0], line
		}
		all = append(all, stressor(name, args, stressorRefusals[name]...))
	}
	return all
}
