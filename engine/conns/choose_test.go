package conns

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/linux/bpf"
	"drover/testenv/testwait"
)

// Each of these makes the server's end of a connection unusual.
var unusual = map[string]func(t *testing.T, p pair) error{
	"unread data": func(_ *testing.T, p pair) error { _, err := unix.Write(p.client, []byte("x")); return err },
	"unsent data": func(_ *testing.T, p pair) error {
		_, err := unix.SendmsgN(p.server, []byte("x"), nil, nil, 0)
		for err == nil {
			_, err = unix.SendmsgN(p.server, make([]byte, 1<<20), nil, nil, unix.MSG_DONTWAIT)
		}
		return nil
	},
	"its peer has closed": func(_ *testing.T, p pair) error { return unix.Shutdown(p.client, unix.SHUT_WR) },
	"it reads no more":    func(_ *testing.T, p pair) error { return unix.Shutdown(p.server, unix.SHUT_RD) },
	"a second descriptor": func(t *testing.T, p pair) error { opened(t)(unix.Dup(p.server)); return nil },
	"on its way through a unix socket": func(t *testing.T, p pair) error {
		ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		opened(t)(ends[1], err)
		return unix.Sendmsg(opened(t)(ends[0], err), []byte("x"), unix.UnixRights(p.server), nil, 0)
	},
	"a lock":       func(_ *testing.T, p pair) error { return unix.Flock(p.server, unix.LOCK_SH) },
	"an owner":     func(_ *testing.T, p pair) error { return fcntl(p.server, unix.F_SETOWN, os.Getpid()) },
	"a signal":     func(_ *testing.T, p pair) error { return fcntl(p.server, unix.F_SETSIG, int(unix.SIGURG)) },
	"another flag": func(_ *testing.T, p pair) error { return fcntl(p.server, unix.F_SETFL, unix.O_APPEND) },
	"a link":       func(_ *testing.T, p pair) error { return unix.BindToDevice(p.server, "lo") },
	"a filter": func(_ *testing.T, p pair) error {
		return unix.SetsockoptSockFprog(p.server, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1 << 20}})
	},
	"IP options": func(_ *testing.T, p pair) error {
		return unix.SetsockoptString(p.server, unix.SOL_IP, unix.IP_OPTIONS, "\x01\x01\x01\x01")
	},
	"repair mode": func(_ *testing.T, p pair) error {
		return unix.SetsockoptInt(p.server, unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
	},
	"an epoll file with two descriptors watches it": func(t *testing.T, p pair) error {
		opened(t)(unix.Dup(newEpoll(t, p.server)))
		return nil
	},
	"such a file watches the epoll file that watches it": func(t *testing.T, p pair) error {
		opened(t)(unix.Dup(newEpoll(t, newEpoll(t, p.server))))
		return nil
	},
	"it is watched under a number that is closed": func(t *testing.T, p pair) error {
		other, err := unix.Dup(p.server)
		newEpoll(t, other)
		return errors.Join(err, unix.Close(other))
	},
	"its epoll file watches an eventfd whose number another has got": func(t *testing.T, p pair) error {
		first, second := opened(t)(unix.Eventfd(0, unix.EFD_CLOEXEC)), opened(t)(unix.Eventfd(0, unix.EFD_CLOEXEC))
		newEpoll(t, p.server, first)
		opened(t)(unix.Dup(first))
		return unix.Dup3(second, first, unix.O_CLOEXEC)
	},
	"three epoll files watch it": func(t *testing.T, p pair) error {
		newEpoll(t, p.server)
		newEpoll(t, p.server)
		newEpoll(t, p.server)
		return nil
	},
}

func fcntl(fd, command, value int) error {
	_, err := unix.FcntlInt(uintptr(fd), command, value)
	return err
}

func TestWhatIsUnusualStaysWithCRIU(t *testing.T) {
	plain := connect(t, "127.0.0.1", Least)
	for name, change := range unusual {
		t.Run(name, func(t *testing.T) {
			p := connect(t, "127.0.0.1", 1)[0]
			if _, hidden := chooseHere(t); !hidden[p.server] {
				t.Fatal("it is not carried even before")
			}
			must(t, change(t, p))
			testwait.Until(t, "it is shown to CRIU, and a plain one is not", func() bool {
				_, hidden := chooseHere(t)
				return !hidden[p.server] && hidden[plain[0].server]
			})
		})
	}
}

func TestFewConnectionsAreLeftToCRIU(t *testing.T) {
	connect(t, "127.0.0.1", Least/4)
	if c, hidden := chooseHere(t); c.Count() > 0 || len(hidden) > 0 || hasMany([]int{os.Getpid()}) {
		t.Errorf("%d connections are carried", c.Count())
	}
}

func TestAnEpollFileIsReadWithItsFlagsAndData(t *testing.T) {
	all := connect(t, "::1", Least)
	inner := newEpoll(t, all[0].server)
	epoll := newEpoll(t)
	want := []image.Watch{
		{FD: int32(all[0].server), Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Data: 0xfedcba9876543210},
		{FD: int32(all[1].server), Events: unix.EPOLLPRI | unix.EPOLLONESHOT, Data: 1},
		{FD: int32(all[2].server), Events: unix.EPOLLIN | unix.EPOLLEXCLUSIVE},
		{FD: int32(inner), Events: unix.EPOLLIN, Data: 2},
	}
	for i, w := range want {
		must(t, unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, int(w.FD), &unix.EpollEvent{Events: w.Events, Fd: int32(w.Data), Pad: int32(w.Data >> 32)}))
		want[i].Events |= unix.EPOLLERR | unix.EPOLLHUP
	}
	c, hidden := chooseHere(t)
	i := slices.IndexFunc(c.Tables[0].Epolls, func(e image.Epoll) bool { return e.FD == epoll })
	if i < 0 || !hidden[inner] || !hidden[all[0].server] {
		t.Fatalf("the hidden descriptors are %v", hidden)
	}
	got := c.Tables[0].Epolls[i].Watches
	if slices.SortFunc(got, func(a, b image.Watch) int { return int(a.FD - b.FD) }); !slices.Equal(got, want) {
		t.Errorf("it watches %x, want %x", got, want)
	}
	if again, err := image.DecodeCarried(bytes.NewReader(c.Encode())); err != nil || !reflect.DeepEqual(again, c) {
		t.Errorf("the image reads differently: %v", err)
	}
}

func TestTheStateIsWhatRepairModeTells(t *testing.T) {
	for _, address := range []string{"127.0.0.1", "::1", "::ffff:127.0.0.1"} {
		t.Run(address, func(t *testing.T) {
			p := connect(t, address, Least)[0]
			_, err := unix.Write(p.client, []byte("ask"))
			must(t, err)
			_, err = unix.Read(p.server, make([]byte, 3))
			must(t, err)
			list, _ := chooseHere(t)
			c := list.Tables[0].Connections[slices.IndexFunc(list.Tables[0].Connections, func(c image.CarriedConnection) bool { return int(c.FD) == p.server })]
			get := func(level, name int) uint32 {
				value, err := unix.GetsockoptInt(p.server, level, name)
				must(t, err)
				return uint32(value)
			}
			next := func(queue int) uint32 {
				must(t, unix.SetsockoptInt(p.server, unix.SOL_TCP, unix.TCP_REPAIR_QUEUE, queue))
				return get(unix.SOL_TCP, unix.TCP_QUEUE_SEQ)
			}
			if get(unix.SOL_TCP, unix.TCP_REPAIR) != 0 {
				t.Fatal("reading has put it into repair mode")
			}
			must(t, unix.SetsockoptInt(p.server, unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
			info, err := unix.GetsockoptTCPInfo(p.server, unix.SOL_TCP, unix.TCP_INFO)
			must(t, err)
			local, err := unix.Getsockname(p.server)
			must(t, err)
			peer, err := unix.Getpeername(p.server)
			must(t, err)
			got := []any{c.RcvNxt, c.WriteSeq, uint32(c.MSSClamp), c.SndBuf, c.RcvBuf, c.Agreed, socketAddress(c.Family, c.Local()), socketAddress(c.Family, c.Peer())}
			want := []any{
				next(receiveQueue), next(sendQueue), get(unix.SOL_TCP, unix.TCP_MAXSEG), get(unix.SOL_SOCKET, unix.SO_SNDBUF),
				get(unix.SOL_SOCKET, unix.SO_RCVBUF), info.Options & (agreedStamps | agreedSACK | agreedScales), local, peer,
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			if behind := get(unix.SOL_TCP, unix.TCP_TIMESTAMP) + 1 - (list.Clock + c.TSOffset); behind > 60_000 {
				t.Errorf("its timestamps are %d ms behind", behind)
			}
		})
	}
}

func TestEachOptionOfASocketIsNoticed(t *testing.T) {
	for address, family := range map[string]int{"127.0.0.1": unix.AF_INET, "::1": unix.AF_INET6} {
		t.Run(address, func(t *testing.T) {
			options := sockopt.OfConnection(family)
			all := connect(t, address, Least+len(options))
			for i, o := range options {
				for _, usual := range sockopt.Get(all[i].server, options[i:i+1]) {
					for _, value := range otherValues(usual) {
						_ = unix.SetsockoptString(all[i].server, o.Level, o.Name, string(value)) // some values are refused
					}
				}
			}
			list, _ := chooseHere(t)
			for _, c := range list.Tables[0].Connections {
				listed := map[[2]int][]byte{}
				for _, o := range slices.Concat(sockopt.Get(all[len(all)-1].server, options), list.Options[c.Options]) {
					listed[[2]int{o.Level, o.Name}] = o.Value
				}
				for _, o := range sockopt.Get(int(c.FD), options) {
					if value := listed[[2]int{o.Level, o.Name}]; !bytes.Equal(value, o.Value) {
						t.Errorf("option %d of level %d is listed as %x, and is %x", o.Name, o.Level, value, o.Value)
					}
				}
			}
		})
	}
}

func TestAKernelThatKeepsAnOptionElsewhereIsNotUsed(t *testing.T) {
	layout, file := bpf.NewLayout(bpf.Descriptors)
	f := newFields(file)
	f.options = slices.DeleteFunc(f.options, func(o bpf.Field) bool { return o == f.Sock.Field("sock", "sk_mark") })
	if _, err := load(layout, f); err == nil {
		t.Error("it is used, although SO_MARK could change unnoticed")
	}
}

func TestAConnectionIsListedOnlyOnceItHasLasted(t *testing.T) {
	var l Lister
	lists := func(want int) {
		t.Helper()
		if list, err := l.Quiet([]int{os.Getpid()}); err != nil || list.Count() != want {
			t.Errorf("%d connections are listed, want %d: %v", list.Count(), want, err)
		}
	}
	connect(t, "127.0.0.1", leastInProcess)
	lists(2 * leastInProcess)
	connect(t, "127.0.0.1", 1)
	lists(2 * leastInProcess)
	lists(2*leastInProcess + 2)
}
