package image

import (
	"bufio"
	"io"
	"net/netip"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// CarriedImage describes the open files that were hidden from CRIU, in one record. Only the images of a move keep it:
// see ExpandCarried.
const CarriedImage = "drover-carried.img"

const (
	magicCarried = 0x72726163
	maxCarried   = 1 << 28 // bytes: about two million connections
	// firstCarriedID plus its inode is the End.ID of a carried connection. CRIU's ids have 32 bits.
	firstCarriedID = 1 << 32
)

// Carried lists the TCP connections and epoll files that drover moves itself. See package conns.
type Carried struct {
	// Clock is the time of TCP's timestamps, just after the connections were read.
	Clock uint32
	// Options has each different list of socket options once.
	Options [][]SocketOption
	Tables  []CarriedTable
}

// CarriedTable has the carried descriptors of one process, in ascending order.
type CarriedTable struct {
	Pid         int // in the tree's namespace
	Spare       int // how many more descriptors the process may open
	Connections []CarriedConnection
	Epolls      []Epoll
}

// CarriedConnection is a descriptor of an established TCP connection with empty queues. The image has it as it is in
// memory, so it has no padding.
type CarriedConnection struct {
	TCPState
	Inode   uint32
	FD      int32
	Options uint32 // index into Carried.Options
	Marks   Marks
	// SourcePort is LocalPort on the source. Readdress does not change it.
	SourcePort uint16
}

// Marks are the properties of a carried descriptor that are true or false.
type Marks uint16

// The bits of Marks.
const (
	CloseOnExec Marks = 1 << iota
	NonBlocking
	IsCut // Cut has taken the connection out: only an unconnected socket is left
)

// TCPState is what a new socket needs to continue a connection. The names are those of the kernel's struct tcp_sock.
type TCPState struct {
	LocalAddr, PeerAddr [16]byte // an IPv4 address is mapped
	LocalPort, PeerPort uint16
	Family              uint16
	MSSClamp            uint16
	RcvNxt, WriteSeq    uint32
	Window              Window
	TSOffset            uint32
	// SegsOut counts the segments sent. While it stays the same, the peer has seen no later timestamp.
	SegsOut              uint32
	SndBuf, RcvBuf       uint32
	BufLocks             uint8 // SO_BUF_LOCK
	Agreed               uint8 // TCPI_OPT_TIMESTAMPS, TCPI_OPT_SACK and TCPI_OPT_WSCALE
	SndWScale, RcvWScale uint8
}

// Window is the kernel's struct tcp_repair_window.
type Window struct{ SndWl1, SndWnd, MaxWindow, RcvWnd, RcvWup uint32 }

// Local returns the socket's own address. An IPv4 address is not mapped.
func (s *TCPState) Local() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(s.LocalAddr).Unmap(), s.LocalPort)
}

// Peer is like Local for the other end.
func (s *TCPState) Peer() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(s.PeerAddr).Unmap(), s.PeerPort)
}

// Timestamp returns the value of TCP_TIMESTAMP for a copy. clock is Carried.Clock. A peer drops segments whose timestamp is
// older than one that it has seen, and the kernel takes the lowest bit for a flag.
func (s *TCPState) Timestamp(clock uint32) uint32 { return (clock + s.TSOffset + 3) &^ 1 }

// Epoll is a descriptor of an epoll file.
type Epoll struct {
	FD      int
	Marks   Marks
	Watches []Watch
}

// Watch is a descriptor that an epoll file watches, with its struct epoll_event.
type Watch struct {
	FD     int32
	Events uint32
	Data   uint64
}

// Count returns the number of connections.
func (c Carried) Count() (n int) {
	for _, t := range c.Tables {
		n += len(t.Connections)
	}
	return n
}

// each calls f with each connection and the pid of its process. f may change the connection.
func (c Carried) each(f func(pid int, conn *CarriedConnection)) {
	for _, t := range c.Tables {
		for i := range t.Connections {
			f(t.Pid, &t.Connections[i])
		}
	}
}

// Connections lists the connections that Cut has left. It does not set Accepted.
func (c Carried) Connections() []Connection {
	all := make([]Connection, 0, c.Count())
	c.each(func(_ int, conn *CarriedConnection) {
		if conn.Marks&IsCut == 0 {
			all = append(all, Connection{Local: conn.Local(), Peer: conn.Peer()})
		}
	})
	return all
}

// Encode returns the content of CarriedImage.
func (c Carried) Encode() []byte {
	record := withNumber(nil, 1, uint64(c.Clock))
	for _, options := range c.Options {
		record = appendBytes(record, 2, Socket{Options: options}.over(nil))
	}
	for _, t := range c.Tables {
		table := appendBytes(withNumbers(nil, 1, uint64(t.Pid), 2, uint64(t.Spare)), 3, memoryOf(t.Connections))
		for _, e := range t.Epolls {
			table = appendBytes(table, 4, appendBytes(withNumbers(nil, 1, uint64(e.FD), 2, uint64(e.Marks)), 3, memoryOf(e.Watches)))
		}
		record = appendBytes(record, 3, table)
	}
	return withRecord(imageHead(magicCarried), record)
}

// WriteCarried adds CarriedImage to the images in dir.
func WriteCarried(dir string, c Carried) error {
	return replace(filepath.Join(dir, CarriedImage), c.Encode())
}

// ReadCarried returns what the images in dir carry. That is nothing if they have no CarriedImage.
func ReadCarried(dir string) (c Carried, err error) {
	if !exists(dir, CarriedImage) {
		return c, nil
	}
	err = eachRecordOf(dir, CarriedImage, magicCarried, maxCarried, c.decode)
	return c, err
}

// DecodeCarried reads what Encode has returned.
func DecodeCarried(r io.Reader) (c Carried, err error) {
	err = decode(bufio.NewReader(r), CarriedImage, magicCarried, maxCarried, c.decode)
	return c, err
}

func (c *Carried) decode(record []byte) error {
	f, ok := parse(record)
	c.Clock = uint32(f.number(1))
	for b := range f.strings(2) {
		options, whole := parse(b)
		c.Options, ok = append(c.Options, socketOf(0, options).Options), ok && whole
	}
	for b := range f.strings(3) {
		t, whole := decodeTable(b)
		c.Tables, ok = append(c.Tables, t), ok && whole
	}
	c.each(func(_ int, conn *CarriedConnection) {
		ok = ok && int(conn.Options) < len(c.Options) && conn.FD >= 0 && (conn.Family == unix.AF_INET || conn.Family == unix.AF_INET6)
	})
	if !ok {
		return bad(CarriedImage, "its entry cannot be read")
	}
	return nil
}

func decodeTable(b []byte) (t CarriedTable, ok bool) {
	f, ok := parse(b)
	t.Pid, t.Spare = int(f.number(1)), int(f.number(2))
	ok = fromMemory(&t.Connections, f, 3) && ok
	for b := range f.strings(4) {
		f, whole := parse(b)
		e := Epoll{FD: int(f.number(1)), Marks: Marks(f.number(2))}
		ok = fromMemory(&e.Watches, f, 3) && whole && ok
		t.Epolls = append(t.Epolls, e)
	}
	return t, ok
}

// memoryOf returns the bytes of values that have no pointers, without copying them.
func memoryOf[T any](all []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(all))), len(all)*int(unsafe.Sizeof(*new(T))))
}

// changeCarried rewrites the carried connections among ends.
func changeCarried(dir string, ends []End, change func(End, *CarriedConnection)) error {
	chosen := map[uint32]End{}
	for _, e := range ends {
		if e.IsCarried() {
			chosen[e.Inode] = e
		}
	}
	if len(chosen) == 0 {
		return nil
	}
	c, err := ReadCarried(dir)
	if err != nil {
		return err
	}
	c.each(func(_ int, conn *CarriedConnection) {
		if e, is := chosen[conn.Inode]; is {
			change(e, conn)
		}
	})
	return WriteCarried(dir, c)
}

// fromMemory undoes memoryOf for a field, and reports whether that had a whole number of values.
func fromMemory[T any](into *[]T, f fields, num protowire.Number) bool {
	for b := range f.strings(num) {
		if *into = nil; len(b) > 0 {
			*into = make([]T, len(b)/int(unsafe.Sizeof(*new(T))))
		}
		if copy(memoryOf(*into), b) != len(b) {
			return false
		}
	}
	return true
}

// appendBytes is like withText, but may write into the spare capacity of record.
func appendBytes(record []byte, num protowire.Number, b []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(record, num, protowire.BytesType), b)
}
