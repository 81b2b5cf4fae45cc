package kernelstate

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// Socket is the state of an internet socket that getsockopt(2) does not return.
type Socket struct {
	HasKeys   bool // for TCP MD5 or TCP-AO
	HasPolicy bool // an IPsec policy of its own
	HasSource bool // a source address or an outgoing link, by IPV6_PKTINFO
	// IsSteered says that a program chooses among the sockets of its SO_REUSEPORT group. Steering is that program, or nil
	// if it is not classic BPF.
	IsSteered bool
	Steering  []unix.SockFilter
	Place     int // its index in that group, which the program returns to choose it
}

// ReadSocket reads an internet socket of this process. The first call takes as long as LoadSockets.
func ReadSocket(fd int, isTCP bool) (s Socket, err error) {
	k, err := socketReader()
	if err != nil {
		return s, err
	}
	get := func(mask uint64, offsets ...int32) uint32 {
		value, failed := k.follow(fd, mask, offsets...)
		err = cmp.Or(err, failed)
		return value
	}
	isSet := func(offset int32) bool { return get(math.MaxUint64, offset) != 0 }
	s.HasKeys = isTCP && slices.ContainsFunc(k.keys, isSet)
	s.HasPolicy = slices.ContainsFunc(k.policies, isSet)
	s.HasSource = !isTCP && slices.ContainsFunc(k.source, func(offset int32) bool { return get(math.MaxUint32, k.ipv6, offset) != 0 })
	s.IsSteered = get(math.MaxUint64, k.group, k.program) != 0
	if !s.IsSteered {
		return s, err
	}
	for i := range int32(get(math.MaxUint16, k.group, k.program, k.classic, k.length)) {
		head := get(math.MaxUint32, k.group, k.program, k.classic, k.filter, 8*i)
		constant := get(math.MaxUint32, k.group, k.program, k.classic, k.filter, 8*i+4)
		s.Steering = append(s.Steering, unix.SockFilter{Code: uint16(head), Jt: uint8(head >> 16), Jf: uint8(head >> 24), K: constant})
	}
	inode := get(math.MaxUint32, k.toInode...)
	for i := range int32(get(math.MaxUint16, k.group, k.size)) {
		if get(math.MaxUint32, slices.Concat([]int32{k.group, k.members + 8*i}, k.toInode)...) == inode {
			s.Place = int(i)
			break
		}
	}
	return s, err
}

// LoadSockets loads the program of ReadSocket, unless that was done before. It takes tens of milliseconds. The error is
// an ErrUnreadable.
func LoadSockets() error {
	_, err := socketReader()
	return err
}

// sockets has a program that follows pointers from a struct sock, and the offsets that it is given.
type sockets struct {
	prog *ebpf.Program

	keys, policies []int32 // in the socket; a kernel may be built without them
	ipv6           int32   // in the socket
	source         []int32 // the words of a struct in6_pktinfo in its struct ipv6_pinfo
	toInode        []int32 // from the socket to the number of its inode
	group          int32   // in the socket

	size, members, program  int32 // in its struct sock_reuseport
	classic, length, filter int32 // in the struct bpf_prog, and in its original
}

// maxSteps is the length of the longest chain of pointers.
const maxSteps = 6

var socketReader = sync.OnceValues(func() (*sockets, error) {
	k, err := loadSockets()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return k, nil
})

func loadSockets() (_ *sockets, err error) {
	t := bpf.NewKernelTypes()
	k := &sockets{
		toInode: []int32{t.Offset("sock", "sk_socket"), t.Offset("socket", "file"), t.Offset("file", "f_inode"), t.Offset("inode", "i_ino")},
		group:   t.Offset("sock", "sk_reuseport_cb"),
		size:    t.Offset("sock_reuseport", "num_socks"), members: t.Offset("sock_reuseport", "socks"), program: t.Offset("sock_reuseport", "prog"),
		classic: t.Offset("bpf_prog", "orig_prog"), length: t.Offset("sock_fprog_kern", "len"), filter: t.Offset("sock_fprog_kern", "filter"),
	}
	for _, name := range []string{"md5sig_info", "ao_info"} {
		if at, _, has := t.Bits("tcp_sock", name); has {
			k.keys = append(k.keys, int32(at/8))
		}
	}
	if at, _, has := t.Bits("sock", "sk_policy"); has {
		k.policies = []int32{int32(at / 8), int32(at/8) + 8} // for input and for output
	}
	if at, bits, has := t.Bits("ipv6_pinfo", "sticky_pktinfo"); has {
		k.ipv6 = t.Offset("inet_sock", "pinet6")
		for word := range bits / 32 {
			k.source = append(k.source, int32(at/8+4*word))
		}
	}
	code := followProgram(t)
	if t.Err != nil {
		return nil, t.Err
	}
	k.prog, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "drover_socket", Type: ebpf.RawTracepoint, Instructions: code, License: "Dual MIT/GPL"})
	if err != nil {
		return nil, err
	}
	if err := k.try(); err != nil {
		return nil, errors.Join(err, k.prog.Close())
	}
	return k, nil
}

// followProgram returns the program behind follow. Its arguments are the descriptor, the mask, and offsets up to a
// negative one.
func followProgram(t *bpf.KernelTypes) asm.Instructions {
	const arguments, scratch = asm.R6, -8
	code := slices.Concat(
		asm.Instructions{asm.Mov.Reg(arguments, asm.R1), asm.FnGetCurrentTask.Call()},
		t.Read(asm.R0, "task_struct", "files", scratch), t.Read(asm.R0, "files_struct", "fdt", scratch), t.Read(asm.R0, "fdtable", "fd", scratch),
		asm.Instructions{asm.LoadMem(asm.R1, arguments, 0, asm.DWord), asm.Mul.Imm(asm.R1, 8), asm.Add.Reg(asm.R0, asm.R1)},
		bpf.Load(asm.R0, 0, asm.DWord, scratch),
		t.Read(asm.R0, "file", "private_data", scratch), t.Read(asm.R0, "socket", "sk", scratch))
	for step := range int16(maxSteps) {
		code = append(code, asm.LoadMem(asm.R1, arguments, 16+8*step, asm.DWord), asm.JSLT.Imm(asm.R1, 0, "end"), asm.Add.Reg(asm.R0, asm.R1))
		code = append(code, bpf.Load(asm.R0, 0, asm.DWord, scratch)...)
	}
	return append(code,
		asm.LoadMem(asm.R1, arguments, 8, asm.DWord).WithSymbol("end"), asm.And.Reg(asm.R0, asm.R1),
		asm.Mov.Reg(asm.R1, asm.R0), asm.RSh.Imm(asm.R1, 32), asm.Or.Reg(asm.R0, asm.R1),
		asm.Return())
}

// follow reads 8 bytes at the first offset in the socket, takes them for a pointer, and goes on with the next offset.
// It masks the last value, and returns the OR of its halves. All is zero behind a null pointer.
func (k *sockets) follow(fd int, mask uint64, offsets ...int32) (uint32, error) {
	arguments := [2 + maxSteps]int64{int64(fd), int64(mask)}
	for step := range maxSteps {
		arguments[2+step] = -1
		if step < len(offsets) {
			arguments[2+step] = int64(offsets[step])
		}
	}
	return k.prog.Run(&ebpf.RunOptions{Context: arguments})
}

// try checks the program on a socket of this process. A read that the kernel denies would otherwise pass for zero.
func (k *sockets) try() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	inode, err := k.follow(fd, math.MaxUint32, k.toInode...)
	if err = cmp.Or(err, unix.Fstat(fd, &st)); err == nil && inode != uint32(st.Ino) {
		return errors.New("the program misreads a socket")
	}
	return err
}
