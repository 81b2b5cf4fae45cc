package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// In CRIU's images/fdinfo.proto and criu/include/magic.h.
const (
	typeEpoll, fieldInet, fieldEpoll = 7, 4, 9
	magicStream                      = 0x51465506
)

// ExpandCarried replaces CarriedImage and the placeholders with what CRIU would have written for those descriptors. Every
// release can restore the result. streams says that the dump has the state of its connections, and not only their ends.
func ExpandCarried(dir string, streams bool) error {
	c, err := ReadCarried(dir)
	if err != nil || len(c.Tables) == 0 {
		return err
	}
	x := expansion{dir: dir, carried: c, streams: streams, files: imageHead(magicFiles), options: map[uint32]criuOptions{}}
	err = eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, _ := parse(b)
		x.id = max(x.id, f.number(2))
		if file, _ := f.message(fieldRegular); file.text(6) != "/"+PlaceholderKey {
			x.files = withRecord(x.files, b)
		}
		return nil
	})
	for _, t := range c.Tables {
		if err == nil {
			err = x.table(t)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(replace(filepath.Join(dir, filesImage), x.files), os.Remove(filepath.Join(dir, CarriedImage)))
}

// expansion is the state of ExpandCarried.
type expansion struct {
	dir     string
	carried Carried
	streams bool
	files   []byte // the new filesImage
	id      uint64 // the highest in it
	options map[uint32]criuOptions
}

// table describes the carried descriptors of one process.
func (x *expansion) table(t CarriedTable) error {
	ids, err := idsOf(x.dir, t.Pid)
	if err != nil {
		return err
	}
	descriptors := make(map[uint64][]byte, len(t.Connections))
	add := func(fd int, marks Marks, kind uint64, field protowire.Number, entry []byte) {
		x.files = withRecord(x.files, appendBytes(withNumbers(nil, 1, kind, 2, x.id), field, entry))
		descriptors[uint64(fd)] = withNumbers(nil, 1, x.id, 2, uint64(marks&CloseOnExec), 3, kind, 4, uint64(fd))
	}
	for i := range t.Connections {
		c := &t.Connections[i]
		x.id++
		add(int(c.FD), c.Marks, typeInet, fieldInet, x.socket(c, ids.number(6)))
		if x.streams && c.Marks&IsCut == 0 {
			if err := os.WriteFile(filepath.Join(x.dir, fmt.Sprintf("tcp-stream-%x.img", c.Inode)), c.stream(x.carried.Clock), 0o600); err != nil {
				return fmt.Errorf("write image: %w", err)
			}
		}
	}
	for _, e := range t.Epolls {
		x.id++
		entry := appendBytes(withNumbers(nil, 1, x.id, 2, e.Marks.openFlags()), 3, noOwner)
		for _, w := range e.Watches {
			entry = appendBytes(entry, 4, withNumbers(nil, 1, 0, 2, uint64(w.FD), 3, uint64(w.Events), 4, w.Data))
		}
		add(e.FD, e.Marks, typeEpoll, fieldEpoll, entry)
	}
	name, out := tableName(ids), imageHead(magicFdinfo)
	err = eachRecord(x.dir, name, magicFdinfo, func(b []byte) error {
		f, _ := parse(b)
		if carried, is := descriptors[f.number(4)]; is {
			b = carried
			delete(descriptors, f.number(4))
		}
		out = withRecord(out, b)
		return nil
	})
	if err == nil && len(descriptors) > 0 {
		err = bad(name, "it lacks %d placeholders", len(descriptors))
	}
	if err != nil {
		return err
	}
	return replace(filepath.Join(x.dir, name), out)
}

func (m Marks) openFlags() uint64 {
	if m&NonBlocking != 0 {
		return unix.O_RDWR | unix.O_NONBLOCK
	}
	return unix.O_RDWR
}

// socket returns the inet_sk_entry of a connection (images/sk-inet.proto). network is the id of its namespace.
func (x *expansion) socket(c *CarriedConnection, network uint64) []byte {
	o, known := x.options[c.Options]
	if !known {
		o = sortOptions(x.carried.Options[c.Options])
		x.options[c.Options] = o
	}
	entry := withNumbers(nil, 1, x.id, 2, uint64(c.Inode), 3, uint64(c.Family), 4, unix.SOCK_STREAM, 5, unix.IPPROTO_TCP, 6, tcpEstablished,
		7, uint64(c.LocalPort), 8, uint64(c.PeerPort), 9, c.Marks.openFlags(), 10, 0, 18, network)
	for i, addr := range [][]byte{c.LocalAddr[:], c.PeerAddr[:]} {
		if c.Family == unix.AF_INET {
			addr = addr[12:]
		}
		for word := range slices.Chunk(addr, 4) {
			entry = withNumber(entry, protowire.Number(11+i), uint64(binary.NativeEndian.Uint32(word)))
		}
	}
	entry = appendBytes(entry, 13, noOwner)
	entry = appendBytes(entry, 14, withNumbers(o.socket, 1, uint64(c.SndBuf), 2, uint64(c.RcvBuf), 25, uint64(c.BufLocks)))
	entry = append(appendBytes(appendBytes(entry, 16, o.ip), 20, o.tcp), o.entry...)
	if c.Marks&IsCut != 0 {
		return TCP.cut(entry)
	}
	return entry
}

// stream returns the image of a connection's state (images/tcp-stream.proto).
func (s *TCPState) stream(clock uint32) []byte {
	w := s.Window
	return withRecord(imageHead(magicStream), withNumbers(nil, 1, 0, 2, uint64(s.RcvNxt), 3, 0, 4, uint64(s.WriteSeq), 5, uint64(s.Agreed),
		6, uint64(s.SndWScale), 7, uint64(s.MSSClamp), 8, uint64(s.RcvWScale), 9, uint64(s.Timestamp(clock)), 12, 0,
		13, uint64(w.SndWl1), 14, uint64(w.SndWnd), 15, uint64(w.MaxWindow), 16, uint64(w.RcvWnd), 17, uint64(w.RcvWup)))
}

// criuOptions has socket options as fields of an sk_opts_entry, an ip_opts_entry, a tcp_opts_entry and the inet_sk_entry.
type criuOptions struct{ socket, ip, tcp, entry []byte }

// The fields of those messages, by the name of the option. CRIU leaves out a field of the last three unless it is set.
var (
	socketFields = map[int]protowire.Number{
		unix.SO_REUSEADDR: 7, unix.SO_PRIORITY: 8, unix.SO_RCVLOWAT: 9, unix.SO_MARK: 10, unix.SO_DONTROUTE: 13, unix.SO_NO_CHECK: 14,
		unix.SO_REUSEPORT: 17, unix.SO_BROADCAST: 18, unix.SO_KEEPALIVE: 19, unix.SO_OOBINLINE: 23,
	}
	timeoutFields = map[int]protowire.Number{unix.SO_SNDTIMEO: 3, unix.SO_RCVTIMEO: 5} // seconds; the next has microseconds
	ipFields      = map[[2]int]protowire.Number{
		{unix.SOL_IP, unix.IP_FREEBIND}: 1, {unix.SOL_IP, unix.IP_PKTINFO}: 5, {unix.SOL_IP, unix.IP_TOS}: 6, {unix.SOL_IP, unix.IP_TTL}: 7,
		{unix.SOL_IPV6, unix.IPV6_FREEBIND}: 1, {unix.SOL_IPV6, unix.IPV6_RECVPKTINFO}: 5,
	}
	tcpFields = map[int]protowire.Number{unix.TCP_CORK: 1, unix.TCP_NODELAY: 2, unix.TCP_KEEPCNT: 3, unix.TCP_KEEPIDLE: 4, unix.TCP_KEEPINTVL: 5}
)

// sortOptions puts each option where CRIU has it. The others go into drover's own field.
func sortOptions(all []SocketOption) (c criuOptions) {
	isIPv6 := slices.ContainsFunc(all, func(o SocketOption) bool { return o.Level == unix.SOL_IPV6 }) // CRIU then ignores the options of IPv4
	for _, o := range all {
		value := make([]byte, 16)
		copy(value, o.Value)
		n := uint64(binary.NativeEndian.Uint32(value))
		ifSet := func(message []byte, field protowire.Number) []byte {
			if n == 0 {
				return message
			}
			return withNumber(message, field, n)
		}
		switch ofSocket := o.Level == unix.SOL_SOCKET; {
		case ofSocket && o.Name == unix.SO_MARK:
			c.socket = ifSet(c.socket, socketFields[o.Name])
		case ofSocket && socketFields[o.Name] != 0:
			c.socket = withNumber(c.socket, socketFields[o.Name], n)
		case ofSocket && timeoutFields[o.Name] != 0:
			field := uint64(timeoutFields[o.Name])
			c.socket = withNumbers(c.socket, field, binary.NativeEndian.Uint64(value), field+1, binary.NativeEndian.Uint64(value[8:]))
		case ofSocket && o.Name == unix.SO_LINGER:
			if n != 0 {
				c.socket = withNumber(c.socket, 24, uint64(binary.NativeEndian.Uint32(value[4:])))
			}
		case ipFields[[2]int{o.Level, o.Name}] != 0 && isIPv6 == (o.Level == unix.SOL_IPV6):
			c.ip = ifSet(c.ip, ipFields[[2]int{o.Level, o.Name}])
		case o.Level == unix.SOL_TCP && tcpFields[o.Name] != 0:
			c.tcp = ifSet(c.tcp, tcpFields[o.Name])
		case o.Level == unix.SOL_IPV6 && o.Name == unix.IPV6_V6ONLY:
			c.entry = withNumber(c.entry, 15, n)
		default:
			c.entry = Socket{Options: []SocketOption{o}}.over(c.entry)
		}
	}
	return c
}
