package likeness

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func (l look) descriptors(name string, pid int) error {
	all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return err
	}
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	for _, entry := range all {
		number, _ := strconv.Atoi(entry.Name())
		fd, err := unix.PidfdGetfd(pidfd, number, 0)
		if err != nil {
			return fmt.Errorf("descriptor %d: %w", number, err)
		}
		target := link(pid, "fd/"+entry.Name())
		kind, _, _ := strings.Cut(strings.TrimPrefix(target, "anon_inode:"), ":")
		facts := described(fd, read(pid, "fdinfo/"+entry.Name()))
		facts["file"] = l.numbered(target)
		if kind == "socket" {
			socketFacts(fd, facts)
		}
		unix.Close(fd)
		for what, value := range facts {
			l.facts[fmt.Sprintf("%s descriptor %d (%s) %s", name, number, kind, what)] = value
		}
	}
	return nil
}

// ofHost matches what fdinfo says of a host's objects: the ids of watched and polled files, and a lock's number, holder
// and inode.
var (
	ofHost = regexp.MustCompile(`\b(ino|sdev|fhandle-bytes|fhandle-type|f_handle):\S+|\d+: | -?\d+ [0-9a-f]+:[0-9a-f]+:\d+`)
	unread = []string{"mnt_id", "ino", "eventfd-id", "ticks", "it_value", "Pid", "NSpid"}
)

// described returns the facts of an open file. fd is a copy of its descriptor, and info the original's fdinfo.
func described(fd int, info string) Facts {
	facts := Facts{}
	var lines []string
	for line := range strings.Lines(info) {
		if name, value, _ := strings.Cut(line, ":"); !slices.Contains(unread, name) {
			lines = append(lines, name+":"+ofHost.ReplaceAllString(value, ""))
		}
	}
	maps.Copy(facts, values(strings.Join(lines, "")))
	for what, command := range map[string]int{"pipe size": unix.F_GETPIPE_SZ, "signal": unix.F_GETSIG, "seals": unix.F_GET_SEALS} {
		if n, err := unix.FcntlInt(uintptr(fd), command, 0); err == nil {
			facts[what] = strconv.Itoa(n)
		}
	}
	if owner, _ := unix.FcntlInt(uintptr(fd), unix.F_GETOWN, 0); owner > 0 {
		facts["owner"] = innerPid(owner)
	}
	if n, err := unix.IoctlGetInt(fd, unix.TIOCINQ); err == nil {
		facts["bytes to read"] = strconv.Itoa(int(int32(n)))
	}
	asked := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN | unix.POLLPRI | unix.POLLRDHUP}}
	for err := error(unix.EINTR); err == unix.EINTR; { //nolint:errorlint // it is never wrapped
		_, err = unix.Poll(asked, 0)
	}
	facts["poll"] = fmt.Sprintf("%#x", asked[0].Revents)
	var spec unix.ItimerSpec
	if unix.TimerfdGettime(fd, &spec) == nil {
		facts["armed"] = fmt.Sprint(spec.Value.Nano() > 0 || spec.Interval.Nano() > 0 && ticksGoOn(fd))
		facts["hours left"] = fmt.Sprint(time.Duration(spec.Value.Nano()).Round(time.Hour))
	}
	return facts
}

// ticksGoOn reports whether a periodic timer with no time left is just expiring, or has stopped.
func ticksGoOn(fd int) bool {
	var spec unix.ItimerSpec
	for range 1000 {
		if unix.TimerfdGettime(fd, &spec) == nil && spec.Value.Nano() > 0 {
			return true
		}
	}
	return false
}

// levels lists for each level of socket options the last number, and those that are no settings. Some of these would
// change the socket if they were read.
var levels = []struct {
	name        string
	level, last int
	not         []int
}{
	{"SOL_SOCKET", unix.SOL_SOCKET, 90, []int{
		unix.SO_ERROR, unix.SO_COOKIE, unix.SO_NETNS_COOKIE, unix.SO_MEMINFO, unix.SO_INCOMING_CPU, unix.SO_INCOMING_NAPI_ID,
		unix.SO_PEERPIDFD, unix.SO_PEERCRED,
	}},
	{"SOL_IP", unix.SOL_IP, 52, []int{unix.IP_PKTOPTIONS, unix.IP_MTU}},
	{"SOL_IPV6", unix.SOL_IPV6, 78, []int{unix.IPV6_2292PKTOPTIONS, unix.IPV6_MTU, unix.IPV6_PATHMTU}},
	{"SOL_TCP", unix.SOL_TCP, 46, []int{
		unix.TCP_INFO, unix.TCP_CC_INFO, unix.TCP_TIMESTAMP, unix.TCP_REPAIR, unix.TCP_REPAIR_QUEUE, unix.TCP_QUEUE_SEQ, unix.TCP_REPAIR_WINDOW,
		unix.TCP_SAVED_SYN, unix.TCP_ZEROCOPY_RECEIVE, unix.TCP_QUICKACK, unix.TCP_FASTOPEN_KEY, unix.TCP_WINDOW_CLAMP,
	}},
	{"SOL_UDP", unix.SOL_UDP, 104, nil},
}

func socketFacts(fd int, facts Facts) {
	var value [4096]byte // SO_GET_FILTER counts in instructions
	for _, l := range levels {
		for option := 1; option <= l.last; option++ {
			if slices.Contains(l.not, option) {
				continue
			}
			size := uint32(256)
			_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(l.level), uintptr(option),
				uintptr(unsafe.Pointer(&value)), uintptr(unsafe.Pointer(&size)), 0)
			if errno == 0 {
				facts[fmt.Sprint("option ", l.name, " ", option)] = fmt.Sprintf("%x.", bytes.TrimRight(value[:min(size, 256)], "\x00"))
			}
			clear(value[:])
		}
	}
	if info, err := unix.GetsockoptTCPInfo(fd, unix.SOL_TCP, unix.TCP_INFO); err == nil {
		facts["state"] = fmt.Sprint(info.State)
		delete(facts, fmt.Sprint("option SOL_IP ", unix.IP_MULTICAST_TTL)) // TCP keeps the hop limit and the link of the SYN in these
		delete(facts, fmt.Sprint("option SOL_IPV6 ", unix.IPV6_MULTICAST_IF))
		delete(facts, fmt.Sprint("option SOL_IPV6 ", unix.IPV6_MULTICAST_HOPS))
		if info.State == unix.BPF_TCP_LISTEN {
			facts["backlog"] = fmt.Sprint(info.Sacked)
		} else { // a source that is left stopped has its connections in repair mode, which changes these
			delete(facts, fmt.Sprint("option SOL_SOCKET ", unix.SO_REUSEADDR))
			delete(facts, fmt.Sprint("option SOL_TCP ", unix.TCP_MAXSEG))
		}
	}
	if own, err := unix.Getsockname(fd); err == nil {
		facts["address"] = fmt.Sprint(own)
	}
	if peer, err := unix.Getpeername(fd); err == nil {
		facts["peer"] = fmt.Sprint(peer)
		if in, ok := peer.(*unix.SockaddrInet4); ok && in.Addr[0] != 127 { // a stopped copy goes on receiving from its clients
			delete(facts, "bytes to read")
			delete(facts, "poll")
		}
	}
}
