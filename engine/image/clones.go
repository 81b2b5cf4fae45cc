package image

// A plain thread or fork equals its process or its parent in all but what the types of this file hold. A dump hides those
// from CRIU, and AddClones writes what CRIU would have written for them. A restore reads them with ReadClones, hides them
// from CRIU again, and clones them.

// Family is a process that CRIU dumps and restores, with its plain threads and forks. All ids are those of the tree's pid
// namespace.
type Family struct {
	Pid     int
	Threads []Thread
	Forks   []Fork
	// Process is what a fork of the restored process begins with. Only ReadClones sets it, and only if there are forks.
	Process Origin
}

// Thread is the state in which a plain thread may differ from the first of its process.
type Thread struct {
	Context
	Tid  int
	Name string

	ClearTid, RobustList uint64 // see set_tid_address(2) and set_robust_list(2)
	SignalStack          SignalStack
	DeathSignal          uint32
	Signals              Signals // only ReadClones sets them

	Nice             int32
	Policy, Priority uint32
	// Credentials are nil for AddClones if they are those of the family's first thread.
	Credentials *Credentials
}

// Context is what ptrace reads of a stopped thread on x86-64.
type Context struct {
	// Registers is a struct user_regs_struct. An interrupted call is rewound, as in CRIU's images.
	Registers [27]uint64
	Vectors   []byte // the used part of an area in the layout of XSaveHere
	Blocked   uint64 // signals
	Rseq      Rseq
}

// Positions in Context.Registers.
const (
	RegisterResult  = 10 // rax
	RegisterCall    = 15 // orig_rax
	RegisterAddress = 16 // rip
	RegisterSegment = 17 // cs
)

// Rseq is a thread's registration with rseq(2). Address is 0 if it has none.
type Rseq struct {
	Address         uint64
	Size, Signature uint32
}

// Signals has the siginfo_t of each pending signal of a thread or a process, in order.
type Signals [][]byte

// SignalStack is a stack_t of sigaltstack(2).
type SignalStack struct{ Address, Flags, Size uint64 }

// Credentials are a thread's ids and capabilities.
type Credentials struct {
	Users, Groups IDs
	Others        []uint32 // the supplementary groups

	Inheritable, Permitted, Effective, Bounding, Ambient uint64

	SecureBits      uint32
	NoNewPrivileges bool
}

// IDs are the four ids of a thread's user, or of its group.
type IDs struct{ Real, Effective, Saved, Files uint32 }

// Fork is the state in which a plain fork may differ from its parent.
type Fork struct {
	Threads    []Thread // the first has the fork's pid
	OwnSession bool     // it leads a session without a terminal; otherwise it is in its parent's group

	Actions  Actions
	Limits   Limits
	Alarm    Alarm
	OOMScore int32 // its oom_score_adj
	Dumpable uint32
	Umask    uint32
	Sections Sections

	Mappings    []ForkMapping    // by address
	Descriptors []ForkDescriptor // by number
	Inherited   []Range          // pages of private file mappings that are still the parent's; sorted

	// Only ReadClones sets these.
	Signals Signals
	Pages   OwnPages
	Filters []Filter // of seccomp, in the order in which CRIU installs them
}

// Pid returns the fork's pid.
func (f *Fork) Pid() int { return f.Threads[0].Tid }

type (
	// Actions has a struct sigaction of the kernel for each signal, less one: the handler, flags, restorer and mask.
	Actions [64][4]uint64
	// Limits has the soft and the hard limit of each resource.
	Limits [16][2]uint64
	// Alarm is a struct itimerval for ITIMER_REAL: the seconds and microseconds of its interval, and then of the time left.
	Alarm [4]uint64
	// Sections has the bounds of a process's code, data, stack, heap, arguments and environment, as in an mm_entry.
	Sections [11]uint64
)

// Positions in Sections.
const SectionStack, SectionHeapStart, SectionHeapEnd = 4, 5, 6

// ForkMapping is a mapping of a plain fork. One that is neither Inherited nor has a File is private and anonymous.
type ForkMapping struct {
	Range
	Inherited bool // the parent has the same one; the other fields but Protection are then not used

	Protection, Flags uint64 // of mmap(2)
	Advice            uint64 // one bit for each value of madvise(2)
	File              *RegularFile
	Offset, Access    uint64 // in the file, and the mode in which that is open
}

// RegularFile is an open file that a restore can open again by its name.
type RegularFile struct {
	Name            string // in the tree's mount namespace
	Flags, Position uint64
	Mode, Mount     uint32
	Size            int64 // negative if it need not match
}

// ForkDescriptor is a descriptor of a plain fork. It has a File, a Signalfd, the open file of the parent's descriptor
// Parent, or a placeholder for what is carried.
type ForkDescriptor struct {
	FD          int
	CloseOnExec bool

	Parent   int // negative unless it is inherited
	File     *RegularFile
	Signalfd *Signalfd
}

// Signalfd is an open file of signalfd(2).
type Signalfd struct{ Flags, Signals uint64 }

// OwnPages are the pages of a fork's private file mappings that it has changed.
type OwnPages struct {
	File   string  // the name of the image that has their content, in order
	Ranges []Range // sorted
}

// Filter is a seccomp filter.
type Filter struct {
	Code  []byte // an array of struct sock_filter
	Flags uint64
}

// Origin is the state that the images give a process with plain forks.
type Origin struct {
	Rseq        Rseq
	Actions     Actions
	Limits      Limits
	OOMScore    int32
	Anonymous   []ForkMapping // what a userfaultfd fills
	Kernels     []Range       // the vdso and its data
	Written     []Range       // the pages that CRIU writes
	CloseOnExec map[int]bool  // has all its descriptors
}
