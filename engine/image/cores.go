package image

import (
	"bytes"
	"encoding/binary"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// This file turns a Thread into the parts of a core_entry, and back.

// More fields of a core_entry and its parts (images/core.proto, core-x86.proto and creds.proto).
const (
	coreMachine, machineX86 = 1, 1

	x86ClearTid, x86Vectors   = 1, 3
	registersMode, nativeMode = 28, 1
	vectorsX87, vectorsSSE    = 9, 10
	vectorsLater              = 13
	laterShadowStack          = 9

	threadRobust, threadRobustSize             = 1, 2
	threadNice, threadPolicy, threadPriority   = 3, 4, 5
	threadBlocked, threadStack, threadDeath    = 6, 7, 8
	threadCredentials, threadName, threadRseq  = 10, 13, 15
	threadSeccompMode, threadSeccompFilter     = 11, 12
	credentialsCaps, credentialsBits           = 9, 13
	credentialsGroups, credentialsNoPrivileges = 14, 18
	credentialsAmbient                         = 19

	robustListSize = 24
)

// ofThreadInfo and ofThreadCore are the fields of those messages that a Thread has.
var (
	ofThreadInfo = []protowire.Number{x86ClearTid, x86Registers, x86Vectors}
	ofThreadCore = []protowire.Number{
		threadRobust, threadRobustSize, threadNice, threadPolicy, threadPriority, threadBlocked, threadStack, threadDeath, threadSignals,
		threadCredentials, threadSeccompMode, threadSeccompFilter, threadName, threadRseq,
	}
	// securityLabels are the fields of a creds_entry for AppArmor and SELinux.
	securityLabels = []protowire.Number{15, 16, 17}
)

// legacyFields are the numbers at the start of an xsave area, in the order of a user_x86_fpregs_entry. x87 and sse are the
// registers that follow.
var (
	legacyFields = []XSaveComponent{{Offset: 0, Size: 2}, {Offset: 2, Size: 2}, {Offset: 4, Size: 2}, {Offset: 6, Size: 2},
		{Offset: 8, Size: 8}, {Offset: 16, Size: 8}, {Offset: 24, Size: 4}, {Offset: 28, Size: 4}}
	x87, sse = XSaveComponent{Offset: 32, Size: 128}, XSaveComponent{Offset: 160, Size: 256}
)

// laterFields are the fields of a user_x86_xsave_entry, with the bit of their component and the size of their numbers.
var laterFields = []struct {
	field     protowire.Number
	bit, size int
}{{2, 2, 4}, {3, 3, 8}, {4, 4, 8}, {5, 5, 8}, {6, 6, 8}, {7, 7, 8}, {8, 9, 4}}

func partOf(area []byte, c XSaveComponent) []byte { return area[c.Offset:][:c.Size] }

// model is the first thread of a family. A plain task has all of it that a Thread lacks.
type model struct {
	info, core  []byte // the rest of its thread_info_x86 and its thread_core_entry
	seccomp     []byte // the fields of the latter
	credentials []byte
}

func newModel(core fields) model {
	own := core.inner(coreThread)
	m := model{info: without(core.raw(coreX86), ofThreadInfo...), core: without(core.raw(coreThread), ofThreadCore...), credentials: own.raw(threadCredentials)}
	if mode, has := own.one(threadSeccompMode); has {
		m.seccomp = withNumbers(nil, threadSeccompMode, mode, threadSeccompFilter, own.number(threadSeccompFilter))
	}
	return m
}

// encode returns the core_entry of a thread. process is its task_core_entry, which only a first thread has. A thread is
// filtered if it gets no seccomp filters from its first one.
func (m model) encode(t *Thread, process []byte, filtered bool) message {
	registers := messageOf(t.Registers[:]...)
	registers.number(registersMode, nativeMode)
	vectors := encodeVectors(t.Vectors)
	info := make(message, 0, len(registers)+len(vectors)+len(m.info)+32)
	info.number(x86ClearTid, t.ClearTid)
	info.bytes(x86Registers, registers)
	info.bytes(x86Vectors, vectors)

	own := messageOf(t.RobustList, robustListSize, protowire.EncodeZigZag(int64(t.Nice)), uint64(t.Policy))
	if policy := t.Policy &^ unix.SCHED_RESET_ON_FORK; policy == unix.SCHED_FIFO || policy == unix.SCHED_RR {
		own.number(threadPriority, uint64(t.Priority))
	}
	if process == nil {
		own.number(threadBlocked, t.Blocked)
	}
	own.bytes(threadStack, messageOf(t.SignalStack.Address, t.SignalStack.Size, t.SignalStack.Flags))
	if t.DeathSignal != 0 {
		own.number(threadDeath, uint64(t.DeathSignal))
	}
	own.bytes(threadSignals, nil)
	own.bytes(threadCredentials, t.Credentials.over(m.credentials))
	if filtered {
		own = append(own, m.seccomp...)
	}
	own.bytes(threadName, []byte(t.Name))
	own.bytes(threadRseq, messageOf(t.Rseq.Address, uint64(t.Rseq.Size), uint64(t.Rseq.Signature)))

	core := make(message, 0, len(info)+len(own)+len(process)+256)
	core.number(coreMachine, machineX86)
	core.bytes(coreX86, append(info, m.info...))
	if process != nil {
		core.bytes(coreProcess, process)
	}
	core.bytes(coreThread, append(own, m.core...))
	return core
}

func encodeVectors(area []byte) message {
	m, later := make(message, 0, 3<<9), make(message, 0, 2<<10)
	for i, c := range legacyFields {
		var word [8]byte
		copy(word[:], partOf(area, c))
		m.number(protowire.Number(i+1), binary.LittleEndian.Uint64(word[:]))
	}
	m.words(vectorsX87, partOf(area, x87), 4)
	m.words(vectorsSSE, partOf(area, sse), 4)
	later.number(1, binary.LittleEndian.Uint64(area[LegacySize:]))
	for _, f := range laterFields {
		later.words(f.field, partOf(area, XSaveHere().Components[f.bit]), f.size)
	}
	m.bytes(vectorsLater, later)
	return m
}

// over returns the creds_entry of c, with the security labels of another. It returns the other if c is nil.
func (c *Credentials) over(other []byte) []byte {
	if c == nil {
		return other
	}
	u, g := c.Users, c.Groups
	m := messageOf(uint64(u.Real), uint64(g.Real), uint64(u.Effective), uint64(g.Effective), uint64(u.Saved), uint64(g.Saved), uint64(u.Files), uint64(g.Files))
	for i, set := range []uint64{c.Inheritable, c.Permitted, c.Effective, c.Bounding} {
		m.words(credentialsCaps+protowire.Number(i), binary.LittleEndian.AppendUint64(nil, set), 4)
	}
	m.number(credentialsBits, uint64(c.SecureBits))
	for _, group := range c.Others {
		m.number(credentialsGroups, uint64(group))
	}
	m = append(m, without(other, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, credentialsGroups, credentialsAmbient)...)
	m.words(credentialsAmbient, binary.LittleEndian.AppendUint64(nil, c.Ambient), 4)
	return m
}

// decode is the reverse of encode. It returns false unless the thread is plain.
func (m model) decode(core fields, tid int, filtered bool) (t Thread, plain bool) {
	other, info, own := newModel(core), core.inner(coreX86), core.inner(coreThread)
	registers, rseq, stack := info.inner(x86Registers), own.inner(threadRseq), own.inner(threadStack)
	t = Thread{
		Tid: tid, Name: own.text(threadName), ClearTid: info.number(x86ClearTid), RobustList: own.number(threadRobust),
		SignalStack: SignalStack{Address: stack.number(1), Size: stack.number(2), Flags: stack.number(3)},
		DeathSignal: uint32(own.number(threadDeath)), Nice: int32(protowire.DecodeZigZag(own.number(threadNice))),
		Policy: uint32(own.number(threadPolicy)), Priority: uint32(own.number(threadPriority)),
		Context: Context{Blocked: own.number(threadBlocked), Rseq: decodeRseq(rseq), Vectors: decodeVectors(info.raw(x86Vectors))},
	}
	registers.fill(t.Registers[:])
	t.Credentials = decodeCredentials(own.inner(threadCredentials))
	if !filtered {
		m.seccomp = nil
	}
	t.Signals, plain = decodeSignals(own.inner(threadSignals))
	const inSequence = 4 // of an rseq_entry
	return t, t.Vectors != nil && t.Credentials != nil && registers.number(registersMode) == nativeMode && !rseq.has(inSequence) &&
		plain && bytes.Equal(other.info, m.info) && bytes.Equal(other.core, m.core) && bytes.Equal(other.seccomp, m.seccomp)
}

// decodeSignals reads a signal_queue_entry. It returns false if a signal would act although it is blocked.
func decodeSignals(queue fields) (all Signals, plain bool) {
	const infoSize = 128
	for entry := range queue.strings(1) {
		f, _ := parse(entry)
		info := f.raw(1)
		if len(info) != infoSize {
			return nil, false
		}
		if signal := unix.Signal(binary.LittleEndian.Uint32(info)); signal == unix.SIGKILL || signal >= unix.SIGCONT && signal <= unix.SIGTTOU {
			return nil, false
		}
		all = append(all, info)
	}
	return all, true
}

func decodeRseq(f fields) Rseq { return Rseq{f.number(1), uint32(f.number(2)), uint32(f.number(3))} }

// decodeVectors returns nil if the registers do not fit this host. Like CRIU, it drops the components that this host lacks.
func decodeVectors(entry []byte) []byte {
	here := XSaveHere()
	scratch, _ := scratchFields.Get().(*fields)
	f, _ := parseInto(*scratch, entry)
	defer func() { *scratch = f; scratchFields.Put(scratch) }()
	area, later := make([]byte, here.Used), f.raw(vectorsLater)
	if here.Size == 0 || later == nil || !f.words(vectorsX87, partOf(area, x87), 4) || !f.words(vectorsSSE, partOf(area, sse), 4) {
		return nil
	}
	for i, c := range legacyFields {
		copy(partOf(area, c), binary.LittleEndian.AppendUint64(nil, f.number(protowire.Number(i+1))))
	}
	f, _ = parseInto(f, later)
	inUse, used := uint64(1|2), f.number(1) // x87 and SSE always are
	for _, one := range laterFields {
		if c := here.Components[one.bit]; c.Size > 0 && used&(1<<one.bit) != 0 {
			if inUse |= 1 << one.bit; !f.words(one.field, partOf(area, c), one.size) {
				return nil
			}
		}
	}
	if f.inner(laterShadowStack).number(2) != 0 {
		return nil
	}
	binary.LittleEndian.PutUint64(area[LegacySize:], inUse)
	return area
}

// decodeCredentials returns nil if the thread has a security label.
func decodeCredentials(f fields) *Credentials {
	var n [8]uint64
	f.fill(n[:])
	c := &Credentials{
		Users: IDs{uint32(n[0]), uint32(n[2]), uint32(n[4]), uint32(n[6])}, Groups: IDs{uint32(n[1]), uint32(n[3]), uint32(n[5]), uint32(n[7])},
		SecureBits: uint32(f.number(credentialsBits)), NoNewPrivileges: f.number(credentialsNoPrivileges) != 0,
	}
	for i, set := range []*uint64{&c.Inheritable, &c.Permitted, &c.Effective, &c.Bounding, &c.Ambient} {
		var word [8]byte
		field := credentialsCaps + protowire.Number(i)
		if set == &c.Ambient {
			field = credentialsAmbient
		}
		if !f.words(field, word[:], 4) {
			return nil
		}
		*set = binary.LittleEndian.Uint64(word[:])
	}
	for group := range f.numbers(credentialsGroups) {
		c.Others = append(c.Others, uint32(group))
	}
	if f.has(securityLabels...) {
		return nil
	}
	return c
}
