package taskstate

import (
	"slices"

	"golang.org/x/sys/unix"
)

// Files among CRIU's images, which a dump without such state lacks.
const (
	Image       = "drover-tasks.img"  // a list of Process
	OwnersImage = "drover-owners.img" // a list of image.ThreadOwner
)

// Process is the state of a process that a restore must set. Each zero field means the state of a new process.
type Process struct {
	Pid int `json:"pid"` // in the tree's pid namespace

	Keys          uint16    `json:"protection_keys,omitempty"` // a bit for each key from pkey_alloc
	Mappings      []Mapping `json:"mappings,omitempty"`
	DenyWriteExec uint64    `json:"deny_write_exec,omitempty"` // the flags of PR_SET_MDWE
	Merges        bool      `json:"memory_merge,omitempty"`    // PR_SET_MEMORY_MERGE
	LockFuture    uint64    `json:"lock_future,omitempty"`     // MCL_FUTURE and MCL_ONFAULT of mlockall
	DumpFilter    *uint64   `json:"coredump_filter,omitempty"`
	Threads       []Thread  `json:"threads,omitempty"`
}

// AllDenyWriteExec reports whether all processes of a tree have PR_SET_MDWE and pass it on, as under systemd's
// MemoryDenyWriteExecute=. A dump notes that once, in its image.Confinement.
func AllDenyWriteExec(all []Process) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(p Process) bool { return p.DenyWriteExec != unix.PR_MDWE_REFUSE_EXEC_GAIN })
}

// Special returns the content of Image for all processes of a tree: those that have state beyond AllDenyWriteExec.
func Special(all []Process) (special []Process) {
	isCommon := AllDenyWriteExec(all)
	for _, p := range all {
		if isCommon {
			p.DenyWriteExec = 0
		}
		if p.NeedsCalls() || p.DumpFilter != nil || len(p.Threads) > 0 {
			special = append(special, p)
		}
	}
	return special
}

// NeedsCalls reports whether Restore makes any system call.
func (p Process) NeedsCalls() bool {
	return p.Keys != 0 || len(p.Mappings) > 0 || p.DenyWriteExec != 0 || p.Merges || p.LockFuture != 0
}

// Mapping is the state of a range of addresses. It lacks the protection, which CRIU changes for a moment during a dump.
type Mapping struct {
	Start uint64 `json:"start"`
	End   uint64 `json:"end"`

	Key      uint64 `json:"protection_key,omitempty"`
	Guarded  bool   `json:"bti,omitempty"`         // PROT_BTI of arm64
	Unmerged bool   `json:"unmergeable,omitempty"` // MADV_UNMERGEABLE in a process that merges all other memory
	Sealed   bool   `json:"sealed,omitempty"`      // mseal
}

// Thread is the state of a thread that a restore must set.
type Thread struct {
	Tid int `json:"tid"` // in the tree's pid namespace

	Personality uint64 `json:"personality,omitempty"`
	// StoreBypass and IndirectBranch are values for PR_SET_SPECULATION_CTRL.
	StoreBypass    uint64 `json:"store_bypass,omitempty"`
	IndirectBranch uint64 `json:"indirect_branch,omitempty"`
	// MemoryErrors is the policy of PR_MCE_KILL.
	MemoryErrors *uint64 `json:"mce_kill,omitempty"`
	// Directory is set if the thread has called unshare with CLONE_FS, as those of Samba do.
	Directory *Directory `json:"directory,omitempty"`
}

// LimitsSpeculation reports whether the thread has turned a kind of speculation off.
func (t Thread) LimitsSpeculation() bool { return t.StoreBypass != 0 || t.IndirectBranch != 0 }

// Directory is the working directory and the umask that a thread does not share with its process.
type Directory struct {
	Path  []byte `json:"path,omitempty"` // empty if it equals the process's; a path need not be text
	Umask uint64 `json:"umask"`
}

// Refusal says that a process has state which no restore can set.
type Refusal struct {
	Pid int // on this host
	*Cause
}

// Cause is one kind of such state.
type Cause struct {
	Detail string // follows "process N"
	Fix    string
}

const orCold = ", or move it with --mode cold"

// The causes.
var (
	Landlock = &Cause{"is confined by Landlock, whose rules no other host can be given", "run it without Landlock" + orCold}
	HasKeys  = &Cause{"has keys in a keyring of the kernel, which would stay behind", "try again when it has removed them" + orCold}
	Dispatch = &Cause{"redirects its system calls (syscall user dispatch), which CRIU cannot dump", "run it without that" + orCold}
	Tiles    = &Cause{"may use the tile registers of AMX, which CRIU loses",
		"run it without AMX (ONEDNN_MAX_CPU_ISA=AVX512_CORE_BF16 for oneDNN)" + orCold}
	Hat = &Cause{"is in an AppArmor hat, or has chosen a profile for its next program, which CRIU forgets",
		"try again when it has left that state" + orCold}
	OtherPids = &Cause{"has made a pid namespace for its children, which CRIU forgets", "run it without pid namespaces of its own" + orCold}
	RingRules = &Cause{"has restricted its future io_urings, which CRIU forgets", "run it without that" + orCold}
	Processor = &Cause{"has a setting of the processor that CRIU forgets: an LDT, I/O ports, tags in addresses, core scheduling, " +
		"a ban on RDTSC or CPUID, or flushes of the L1 cache", "run it without that" + orCold}
	Flusher   = &Cause{"is marked as part of a storage driver (PR_SET_IO_FLUSHER), which CRIU forgets", "run it without that" + orCold}
	Audited   = &Cause{"has its terminal input audited, which CRIU forgets", "start it outside a login with pam_tty_audit" + orCold}
	OddChild  = &Cause{"does not report its end by SIGCHLD as its restored copy would", "try again when it has ended" + orCold}
	OddThread = &Cause{"has a thread with other namespaces, descriptors or directories than a restore can give it",
		"try again when that thread has ended" + orCold}
	Synchronous  = &Cause{"has mapped persistent memory with MAP_SYNC, without which its writes would not be durable", "run it without that" + orCold}
	HiddenMemory = &Cause{"has memory that CRIU cannot read or restore, because of a seal or a protection key",
		"try again when it has opened that memory" + orCold}
)
