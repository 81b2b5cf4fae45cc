package criu

import (
	"regexp"
	"strings"
	"sync"

	"drover/engine"
	"drover/internal/errs"
)

// Cause explains a known failure of CRIU.
type Cause struct {
	Kind errs.Kind
	Is   error  // the sentinel of package engine, never nil
	Why  string // what is wrong, in a clause
	Next string // what to do
}

// signature recognises one known failure in CRIU's log. $1 and $2 in why and next expand to the groups of expr.
type signature struct {
	name string
	expr func() *regexp.Regexp
	kind errs.Kind
	is   error
	why  string
	next string
}

// Explain returns the cause of a known failure in CRIU's log, or nil. The catalogue is ordered from most to least
// specific, and the first signature that matches wins.
func Explain(log string) *Cause {
	log = errorLines(log)
	for _, s := range catalogue {
		m := s.expr().FindStringSubmatch(log)
		if m == nil {
			continue
		}
		fill := func(text string) string {
			for i := len(m) - 1; i > 0; i-- {
				text = strings.ReplaceAll(text, "$"+string(rune('0'+i)), m[i])
			}
			return text
		}
		return &Cause{Kind: s.kind, Is: s.is, Why: fill(s.why), Next: fill(s.next)}
	}
	return nil
}

// errorLines returns the log's error lines, except those that only follow from an earlier error.
func errorLines(log string) string {
	if _, after, stopped := strings.Cut(log, "Dumping task (pid: "); stopped { // threads that had ended before were no obstacle
		log = after
	}
	var b strings.Builder
	for line := range strings.Lines(log) {
		failed := strings.Contains(line, "Error (") || strings.Contains(line, "BUG at") || strings.Contains(line, "Unable to interrupt task")
		if failed && !isConsequence(line) {
			b.WriteString(line)
		}
	}
	return b.String()
}

func sig(name, expr string, kind errs.Kind, is error, why, next string) signature {
	return signature{name, sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) }), kind, is, why, next}
}

const (
	packetPipe  = "it has a pipe in packet mode (O_DIRECT), which CRIU cannot dump"
	untilClosed = "try again when it has closed that, or move it with --mode cold"
)

// catalogue lists every failure that drover can explain. The expressions match the format strings of CRIU 4.1 and 4.2.
// Each has a real log line in explain_test.go.
var catalogue = []signature{
	// unsupported features of a tree
	sig("io_uring", `anon_inode:\[io_uring\]|send_fds failed \(-22\)`, // only io_uring descriptors cannot be passed on
		errs.Refused, engine.ErrMoment,
		"it has an io_uring that is new, or has no descriptor", untilClosed),
	sig("userfaultfd", `anon_inode:\[userfaultfd\]`, errs.Refused, engine.ErrUnsupported,
		"it has a userfaultfd of its own, which CRIU cannot dump", "turn off the feature that makes it (post-copy, some garbage collectors)"),
	sig("mptcp", `Unsupported proto 262`, errs.Refused, engine.ErrMoment,
		"it has a multipath TCP socket that is new, or bound without listening", untilClosed),
	sig("inet protocol", `[Uu]nsupported proto (\d+)`, errs.Refused, engine.ErrUnsupported,
		"it has a socket of IP protocol $1, which CRIU cannot dump", "close that socket before moving it"),
	sig("socket option", `Can't get 1:(?:16|34) opt: Operation not supported`, errs.Refused, engine.ErrUnsupported,
		"this CRIU is too old for this kernel: it asks sockets for an option they no longer have", "install CRIU 4.2 or later"),
	sig("sysv shm", `doesn't live in IPC ns`, errs.Refused, engine.ErrUnsupported,
		"it uses System V shared memory outside an IPC namespace of its own", "start it with `drover run NAME -- COMMAND`, which gives it one"),
	sig("tcp without flag", `Connected TCP socket|connected TCP socket.*consider using`, errs.Refused, engine.ErrUnsupported,
		"it has established TCP connections and --tcp-established was not set", "look again with `drover doctor SERVICE --to HOST`: a connection was opened since"),
	sig("connection in flight", `In-flight connection`, errs.Failed, engine.ErrMoment,
		"a connection is waiting in its accept queue and would be lost", "try again; if it happens again and again, the program does not accept its connections"),
	sig("unix connection in flight", inFlight, errs.Failed, engine.ErrMoment,
		"a unix connection that has data, or was closed, waits to be accepted", "try again; if it happens again and again, the program does not accept its connections"),
	sig("packet pipe", `packetized mode for pipes`, errs.Refused, engine.ErrMoment, packetPipe, untilClosed),
	sig("many pipes", `OOM storing pipe`, errs.Refused, engine.ErrMoment, // the next attempt counts them anew; see manypipes.go
		"it has over 1,024 pipes, and CRIU could not be given room for them", "try again, or move it with --mode cold"),
	sig("shared process", `Can't make (VM|FS) id for`, errs.Refused, engine.ErrMoment,
		"two of its processes that are not threads were made with CLONE_$1, which CRIU cannot dump", "try again when one of the two has ended, or move it with --mode cold"),
	sig("mapped socket", `BUG at criu/sockets.c`, errs.Refused, engine.ErrMoment,
		"it has mapped a TCP socket, which CRIU cannot dump", untilClosed),
	sig("no room for the parasite", `Can't rmap memfd for parasite blob`, errs.Refused, engine.ErrMoment,
		"one of its processes can map no more memory, which CRIU needs: it is at its limit of locked memory, of address space or of mappings, "+
			"or on arm64 it has PR_SET_MDWE",
		"try again; if it happens again and again, raise that limit with `prlimit --pid PID`, or move it with --mode cold"),
	sig("job signal", `Unexpected (\d+) task interruption`, errs.Failed, engine.ErrMoment, "process $1 got SIGSTOP or SIGCONT during the dump", "try again"),
	sig("pending reset", `recvmsg fail: error: Connection reset by peer`, errs.Failed, engine.ErrMoment, // CRIU has taken that error
		"the peer of one of its unix sockets has closed it with data unread", "try again"),
	sig("control message", `Control messages in queue`, errs.Failed, engine.ErrMoment,
		"a message with credentials or a time stamp is waiting in one of its unix sockets", "try again; if it happens again and again, the program does not read that socket"),
	sig("file locks", `Some file locks are hold`, errs.Refused, engine.ErrUnsupported,
		"it holds file locks and --file-locks was not set", "look again with `drover doctor SERVICE --to HOST`: a lock was taken since"),
	sig("ghost file", `Can't dump ghost file (\S+) of (\d+) size, increase limit`, errs.Refused, engine.ErrUnsupported,
		"it holds the deleted file $1 of $2 bytes, and a deleted file may have at most 1 GiB", "try again when it has closed that file, or restart it"),
	sig("link remap", `Can't create link remap for (\S+)\. `, errs.Refused, engine.ErrUnsupported,
		"it has $1 open, whose name is gone while other links remain", "look again with `drover doctor SERVICE --to HOST`, which sets --link-remap"),
	sig("terminal", `Found dangling tty with sid (\d+)|Found slave peer index \d+ without correspond master peer|Can't dump dead (?:ctty|tty)|is not a session leader|Don't have tty to inherit`, errs.Refused, engine.ErrUnsupported,
		"it belongs to a terminal outside the service", "start it without one (`drover run NAME -- COMMAND`, setsid, or a service)"),
	sig("session leader", `A session leader of (\d+)\((\d+)\) is outside of its pid namespace|No task found with sid|session leader.*outside`, errs.Refused, engine.ErrUnsupported,
		"its session leader is not part of the service", "start it with setsid, or adopt the session leader"),
	sig("unsupported descriptor", `Can't dump file \d+ of that type \[\d+\] \(([^)]+)\)|Unknown shit \d+ \(([^)]+)\)`, errs.Refused, engine.ErrUnsupported,
		"it has a descriptor that CRIU cannot dump: $1$2", "close it before moving the service"),
	sig("external unix socket", `[Ee]xternal socket is used|Can't dump half of stream unix connection`, errs.Refused, engine.ErrUnsupported,
		"it has a unix socket whose other end is outside the service", "disconnect it (a syslog or bus connection, often) before moving the service"),
	sig("external pipe", `[Ff]ound (?:an )?external (?:pipe|fifo)|Can't (?:restore|open) external (?:pipe|file)`, errs.Refused, engine.ErrUnsupported,
		"it has a pipe whose other end is outside the service", "let it write to files instead (`drover run NAME -- COMMAND` does)"),
	sig("leaderless", `Zombies with threads`, errs.Refused, engine.ErrUnsupported,
		"the main thread of one of its processes has ended while others run", "keep the main thread alive: it can wait for the others instead of calling pthread_exit"),
	sig("uninterruptible", `Unseizable non-zombie (\d+) found, state D`, errs.Timeout, engine.ErrBusy,
		"process $1 does not stop: it waits for a disk, or for a child that it has started with vfork", "see what it waits for: `ps -o pid,stat,wchan -p $1`"),
	sig("freeze timeout", `Timeout reached|Unable to freeze cgroup|Can't freeze`, errs.Timeout, engine.ErrBusy,
		"its processes could not all be stopped in time", "one may be in an uninterruptible wait (state D): see `ps -eo pid,stat,wchan`"),
	sig("traced", `Unable to interrupt task: \d+ \(Operation not permitted\)|Unseizable non-zombie (\d+)`, errs.Refused, engine.ErrUnsupported,
		"one of its processes cannot be traced: a debugger or tracer has it, or the kernel forbids it", "detach gdb or strace, and see /proc/sys/kernel/yama/ptrace_scope"),
	sig("tmpfs root", `Can't dump tmpfs content|tmpfs.*as a root`, errs.Refused, engine.ErrUnsupported,
		"its root is a tmpfs", "use a root directory on a disk file system"),
	sig("new queue", `Can't lookup mount=\d+ for fd=\d+ path=(/[^/\s]+) \(deleted\)`, errs.Failed, engine.ErrMoment,
		"it has just made and unlinked the POSIX message queue $1", "try again"),
	sig("mount lookup", `Can't lookup mount=(\d+) for fd=(-?\d+) path=(\S+)`, errs.Refused, engine.ErrUnsupported,
		"its descriptor $2 ($3) was opened outside its mount namespace", "reopen it from inside; a launcher leaked it"),
	sig("mount", `doesn't have a proper root mount|(\d+):\S+ (?:is )?unreachable sharing|mnt: Mount (\S+) .*is unreachable`, errs.Refused, engine.ErrUnsupported,
		"it has a mount that CRIU cannot rebuild", "unmount it, or give it to the service as a --volume"),
	sig("rlimit", `Can't get rlimit \d+: Operation not permitted`, errs.Forbidden, engine.ErrUnsupported,
		"CRIU may not read the limits of a process of another user", "give the worker CAP_SYS_RESOURCE"),
	sig("late filter", `suspending seccomp failed: Operation not permitted`, errs.Failed, engine.ErrMoment,
		"it set a seccomp filter while it was about to be dumped", "try again: the dump then begins with the filter known"),
	sig("gone", `Can't (?:find|open) (?:task|proc).*No such (?:process|file)|No such process|/proc/(\d+).*No such file or directory|Unable to open /proc/`, errs.NotFound, engine.ErrGone,
		"the service, or one of its processes, ended meanwhile", "see `drover show SERVICE` for how it ended"),

	// requirements of the target
	sig("build id", `File /?(\S+) has bad build-ID`, errs.Refused, engine.ErrConflict,
		"/$1 differs here from the one the service runs with (another build-id)", "install the same package version on both hosts (`dpkg -S FILE` names it)"),
	sig("size", `File /?(\S+) has bad size (\d+) \(expect (\d+)\)`, errs.Refused, engine.ErrConflict,
		"/$1 has $2 bytes here and had $3 on the source", "copy the file; if its directory is the service's own, that can be a --volume"),
	sig("mode", `File /?(\S+) has bad mode (\S+) \(expect (\S+)\)`, errs.Refused, engine.ErrConflict,
		"/$1 has mode $2 here and had $3 on the source", "chmod it to $3 here"),
	sig("pid taken", `Can't fork for (\d+): File exists|Can't clone with pid (\d+)|Unable to create a thread: -17|err(?:no)?[ =:]*-?17`, errs.Refused, engine.ErrConflict,
		"pid $1$2 is taken here", "start the service with `drover run NAME -- COMMAND`, which gives it pids of its own, or end what has the pid"),
	sig("port taken", `Can't bind (?:inet|unix) socket.*Address already in use|bind.*Address already in use`, errs.Refused, engine.ErrConflict,
		"an address or port it listens on is taken here", "end what listens there (`ss -ltnp`), or give the service an address of its own"),
	sig("address missing", `Can't bind inet socket.*Cannot assign requested address`, errs.Refused, engine.ErrConflict,
		"its address is not on this host", "give the service its address (--address), so that drover moves it"),
	sig("route missing", `Can't connect inet socket back.*|connect.*(?:Network is unreachable|No route to host)`, errs.Refused, engine.ErrConflict,
		"one of its connections has no route here", "give this host the same routes as the source"),
	sig("file missing", `Can't open (?:file )?/?(\S+?)(?: on restore| for .*)?: No such file or directory`, errs.Refused, engine.ErrConflict,
		"/$1 does not exist here", "copy it; if its directory is the service's own, that can be a --volume"),
	sig("cpu", `(?:CPU|cpu).*(?:instruction|capabilit|feature).*(?:not |mismatch)`, errs.Refused, engine.ErrConflict,
		"this host's processor lacks features that the service may use", "choose a host with the same or a newer processor"),
	sig("memory", `Cannot allocate memory|Unable to map .*: -?12|Out of memory`, errs.Refused, engine.ErrConflict,
		"there is not enough memory here, or overcommit is forbidden", "free memory, or see /proc/sys/vm/overcommit_memory"),
	sig("disk", `No space left on device`, errs.Refused, engine.ErrConflict,
		"there is no space left for the images", "free space in the run directory (it is in memory)"),
	sig("root mount", `BUG at criu/mount.c:48|(?:New )?[Rr]oot.*is not a mount point|doesn't have a proper root`, errs.Refused, engine.ErrConflict,
		"the root given for the service is not a mount point", "this is a bug in drover: report it with the log"),
	sig("restorer hang", `(Unable to drop capability \d+|Unable to restore capabilities|Unable to set SECURE_NO_SETUID_FIXUP)`, errs.Forbidden, engine.ErrConflict,
		"the worker lacks a capability that CRIU or the service needs ($1)", "compare the service's with the worker's: grep Cap /proc/PID/status; docs/security.md says which it needs"),
	sig("tun", `tun.*(?:not supported|No such device)|Can't open /dev/net/tun`, errs.Refused, engine.ErrConflict,
		"this host has no /dev/net/tun", "load the tun module"),
	sig("nft", `(?:nftables|iptables|nft).*(?:failed|not (?:found|supported))|Can't run .*tables`, errs.Refused, engine.ErrConflict,
		"connections cannot be locked: nftables does not work here", "install nftables and its kernel modules"),

	// images
	sig("foreign image", `Magic doesn't match for (\S+)|Image .*version.*mismatch|Not CRIT image|Unknown image`, errs.Invalid, engine.ErrBadImage,
		"the images are not CRIU's, or another version's", "restore them with the CRIU version that wrote them, or a newer one"),
	sig("torn image", `Unexpected EOF on (\S+)|Corrupted entry|Unexpected end of (?:file|image)|Can't read .*img|Unable to open .*\.img`, errs.Invalid, engine.ErrBadImage,
		"the images are torn or incomplete", "take them again"),

	// transport
	sig("page server", `Can't write pages? to socket|page-xfer:.*(?:Broken pipe|Connection reset)`, errs.Unavailable, engine.ErrLost,
		"the connection to the page server broke", "try again"),
	sig("permission", `Error \([^)]*\): (.*): Operation not permitted`, errs.Forbidden, engine.ErrConflict,
		"CRIU lacks a permission ($1)", "run the worker as root with the capabilities that docs/security.md lists"),
}
