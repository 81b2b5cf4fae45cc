package engine

import (
	"context"
	"net/netip"
	"os"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Engine checkpoints and restores process trees on this host.
//
// Methods may be called concurrently for different trees. Concurrent calls for the same tree are a mistake and may fail
// with ErrBusy.
//
// Every method returns when ctx is done, and does not leave the tree frozen then. A dump that did not reach its hold
// leaves the tree running, and a restore that did not reach its hold leaves no process.
//
// Errors wrap this package's sentinels where one fits, and are errs.Error values with a next step where there is one.
type Engine interface {
	// Probe returns the engine's features on this host. It changes nothing. The first call may take a second.
	Probe(ctx context.Context) (Features, error)

	// Dump freezes the tree, writes its images and returns with the tree held: everything is written, no thread runs,
	// and the final state is not applied yet. The hold lasts until Commit or Abort, even if ctx ends.
	Dump(ctx context.Context, req DumpRequest) (Hold, error)

	// Restore rebuilds a tree from images and returns with the tree held: it is complete but has not run an
	// instruction. Its processes are in req.Cgroup from their creation. The hold lasts until Commit or Abort.
	Restore(ctx context.Context, req RestoreRequest) (Hold, error)

	// Kill sends SIGKILL to every process of the tree, including frozen and stopped ones, and waits until none is left.
	// It succeeds if the tree is already gone.
	Kill(ctx context.Context, t Tree) error

	// Continue resumes a tree that a dump or restore left stopped. It takes the sockets out of repair mode, removes
	// this tree's network lock and sends SIGCONT. It skips keepStopped, the processes that were stopped before the dump
	// (by pid in the tree's namespace). It has no effect on a running tree.
	Continue(ctx context.Context, t Tree, keepStopped []int) error
}

// Hold is a finished dump or restore that waits for the verdict. The first call of Commit or Abort decides. Repeating
// it returns the same result, and calling the other returns ErrDecided.
type Hold interface {
	// Pid returns the root's pid on this host.
	Pid() int
	// Stats returns the statistics up to the hold. Commit returns the complete ones.
	Stats() Stats
	// Commit completes the operation: a dump applies its final state, and a restore lets the tree run or leaves it
	// stopped.
	Commit(ctx context.Context) (Stats, error)
	// Abort rolls the operation back. A dumped tree continues with its connections, and processes that were stopped
	// before stay stopped. A restored tree is killed.
	Abort(ctx context.Context) error
	// Lost returns a channel that is closed if the engine's process dies during the hold. Commit then fails with
	// ErrLost, but Abort still works: a dumped tree is still frozen by its cgroup, and a restored tree has not run.
	Lost() <-chan struct{}
}

// Tree identifies a process tree on this host.
type Tree struct {
	Pid int // the root's pid on this host
	// Cgroup is the absolute path of a cgroup v2 directory that holds the tree and nothing else.
	Cgroup string
	// Lock names the network lock of a tree that a dump left stopped, or is "". Only that dump knows the name, and only
	// Continue uses it.
	Lock string `json:",omitempty"`
}

// Features describes what an engine can do on this host.
type Features struct {
	Engine    string `json:"engine"`  // "criu" or "fake"
	Version   string `json:"version"` // "4.2.1"
	Path      string `json:"path,omitempty"`
	Kernel    string `json:"kernel"`
	SoftDirty bool   `json:"soft_dirty"`           // the kernel has soft-dirty bits
	WPAsync   bool   `json:"wp_async"`             // userfaultfd asynchronous write protection and PAGEMAP_SCAN work (kernel 6.7 and later)
	DirtyBits bool   `json:"dirty_bits,omitempty"` // track.NewSoftDirty works
	LazyPages bool   `json:"lazy_pages"`           // CRIU and userfaultfd support lazy dumps and restores
	// Missing describes each missing feature and its consequence, for users.
	Missing []string `json:"missing,omitempty"`
	// Unfit explains why this host cannot dump or restore at all, or is "". It includes the engine's path and, if
	// known, its version. It begins with "Linux" if the kernel is the cause.
	Unfit string `json:"unfit,omitempty"`
}

// Fit returns errs.Unavailable, with the reason and a fix, if this host cannot dump or restore.
func (f Features) Fit() error {
	if f.Unfit == "" {
		return nil
	}
	return errs.New(errs.Unavailable, "%s", f.Unfit).WithNext("%s", f.Fix())
}

// InstallCRIU is the advice for an unfit engine.
const InstallCRIU = "install CRIU 4.2 or later on this host, or give the worker the path of one (key criu, --criu)"

// SharedCodeMend is the advice for a program whose first executable mapping is shared and read-only, when drover cannot
// add a private one.
const SharedCodeMend = "start it without shared code below its own: opcache.jit_buffer_size=0 for PHP"

// SamePath is the key prefix of external mounts that a tree shares with its host. See Options.External.
const SamePath = "same-path:"

// Launcher is the key in RestoreRequest.Inherit for a socket to a process that starts CRIU (criu.Launch). The tree then
// descends from that process's ancestors, and its Cgroup may contain their processes.
const Launcher = "launcher"

// Seat is the key in RestoreRequest.Inherit for a pidfd of a placeholder process: one that a service manager has
// started inside the sandbox of a tree with Options.Seated. The tree is restored into the placeholder's namespaces, or
// into the engine's if there is no placeholder.
const Seat = "seat"

// Init is the key in RestoreRequest.Inherit for a pidfd of pid 1 of a new pid namespace. The tree is restored into that
// process's pid and mount namespaces, and /proc there must belong to the new pid namespace. The tree's root becomes a
// child of the engine's process. Later dumps need Options.PidNS.
const Init = "init"

// IPC is the key in RestoreRequest.Inherit for an IPC namespace in which the caller has made System V segments. Each must be
// the file that image.GiveSegments names for its id, if it names one. The engine may give the tree that namespace instead
// of copying them.
const IPC = "ipc"

// Lender is the key in RestoreRequest.Inherit for a pidfd of a process that passes further descriptors to the restore.
// They need not exist before AtReady returns. The process lists them with image.WritePassedFDs, and keeps them open until the
// restored tree is held.
const Lender = "lender"

// The process passed as Init keeps these descriptors open, because CRIU cannot reach their files by path from inside
// its namespaces.
const (
	InitRoot  = "/proc/1/fd/3" // the host's root directory
	InitUsers = "/proc/1/fd/4" // the user namespace of the placeholder process; see Seat
)

// Options are the CRIU options that a tree needs, as determined by worker/doctor. Dump and restore use the same.
type Options struct {
	TCPEstablished bool   `json:"tcp_established,omitempty"`
	FileLocks      bool   `json:"file_locks,omitempty"`
	LinkRemap      bool   `json:"link_remap,omitempty"`
	ShellJob       bool   `json:"shell_job,omitempty"`
	GhostLimit     uint32 `json:"ghost_limit,omitempty"` // bytes; 0 means CRIU's default of 1 MiB
	// ClosedTCP makes a dump ignore TCP connections: it locks no network and changes no socket, so clients notice
	// nothing. The restore must set it too; listening sockets then listen again, and all connections are closed. It
	// overrides TCPEstablished.
	ClosedTCP bool `json:"closed_tcp,omitempty"`
	// QuietTCP says that the caller keeps packets from the tree's sockets during a dump, which then locks no network.
	// Connections that the tree has not accepted yet are left out.
	QuietTCP bool `json:"quiet_tcp,omitempty"`
	// InSet makes a dump read nothing of the frozen tree until DumpRequest.AtFreeze has returned, so that the caller can
	// wait there for other trees to freeze. It takes all unix connections without their other end, as for HostSockets.
	InSet bool `json:"in_set,omitempty"`
	// SetEnds are the addresses at which the members of the tree's set (the workloads that move together) listen. An entry
	// with port 0 is an address that moves with a member. No connection at one of these is reset. Only the caller uses
	// this field.
	SetEnds []netip.AddrPort `json:"-"`
	// SetAddresses are all addresses that a set with containers on bridges has on any host, including their gateways.
	// SetPeers are those at which the other members have their ends of connections across a bridge. The engine needs
	// neither.
	SetAddresses []netip.Addr `json:"-"`
	SetPeers     []netip.Addr `json:"-"`
	// WriteLeases is unused: an engine finds them by itself. It is known so that requests of protocol.Previous decode.
	WriteLeases bool `json:"write_leases,omitempty"`
	// IPCState is set if the tree has POSIX message queues, or System V objects whose creators matter. An engine finds
	// them by itself.
	IPCState bool `json:"message_queues_or_creators,omitempty"`
	// CarryConnections lets a lazy dump hide quiet TCP connections and epoll files from CRIU, and save them itself, which is
	// much faster.
	CarryConnections bool `json:"carry_connections,omitempty"`
	// CarryTasks does the same for plain threads and forks. In a restore it lets the engine create them itself.
	CarryTasks bool `json:"carry_tasks,omitempty"`
	// ShadowStack is set if a thread has an x86 shadow stack. CRIU fills those during the restore, which therefore
	// cannot be lazy.
	ShadowStack bool `json:"shadow_stack,omitempty"`
	// Outlets are the tree's log sockets: its connections to services that every host has, such as the journal. A restore
	// reconnects them on the new host.
	Outlets []Outlet `json:"outlets,omitempty"`
	// HostSockets are the paths of the host's services whose connections with the tree a dump takes without their other
	// end. ResetConnections adds all other unix connections that were made through an address. The caller must take them
	// out of the images (image.Cut).
	HostSockets      []string `json:"host_sockets,omitempty"`
	ResetConnections bool     `json:"reset_connections,omitempty"`
	// NoRing is set if the tree was started with io_uring disabled. The first seccomp filter of its threads is then the
	// one from engine/iouring.
	NoRing bool `json:"no_ring,omitempty"`
	// Tuns is set if the tree may have /dev/net/tun open. The engine then dumps it from outside its network namespace.
	Tuns bool `json:"tuns,omitempty"`
	// Service is set if a service manager has started the tree. Its images then also say whether it may make memory
	// executable, and a restore gives it a session keyring of its own.
	Service bool `json:"service,omitempty"`
	// Seated is set if a service manager has made the tree's mount namespace, and perhaps other namespaces. The engine
	// dumps the tree from inside them, so the images describe no mounts. A restore takes them from a placeholder process:
	// see Seat.
	Seated bool `json:"seated,omitempty"`
	// PidNS is set if the tree was restored into the pid and mount namespaces of a process passed as Init. The engine
	// dumps the tree from inside them, so the images describe neither namespace.
	PidNS bool `json:"pid_ns,omitempty"`
	// Segments are System V segments that the tree has in its host's IPC namespace. If there are any, a dump takes them
	// and all others that are the tree's by then, and nothing else of that namespace. It fails if another process has one
	// attached. A restore makes them in the engine's namespace, or with OwnIPC in a new one. They outlast a dead tree.
	Segments []Segment `json:"segments,omitempty"`
	OwnIPC   bool      `json:"own_ipc,omitempty"`
	// JoinIPC and JoinUTS are the paths of namespaces that a restored tree joins, in place of getting new ones.
	JoinIPC string `json:"join_ipc,omitempty"`
	JoinUTS string `json:"join_uts,omitempty"`
	// HostFiles are the tree's files in the host's own /dev/shm or /tmp. The caller copies them, not the engine.
	HostFiles []HostFile `json:"host_files,omitempty"`
	// External lists CRIU's --external resources: "mnt[/inside]:key" and "net[INODE]:key" for a dump, "mnt[key]:/host"
	// for a restore.
	//
	// The images do not describe an external network namespace; the engine runs inside it. A mount whose key is
	// SamePath plus its own path is restored from that path on the restoring host. The images include it only if the
	// tree uses something in it.
	External []string `json:"external,omitempty"`
	// Root is the tree's root directory on this host, which is a mount point. It is "" unless the tree has its own
	// mount namespace.
	Root string `json:"root,omitempty"`
}

// FromInside reports whether the tree is dumped from inside a mount namespace that its images do not describe.
func (o Options) FromInside() bool { return o.Seated || o.PidNS }

// Segment names a System V shared memory segment.
type Segment struct {
	ID  int   `json:"id"`
	Key int32 `json:"key,omitempty"` // that a restore needs to be free; 0 if any will do
}

// HostFile is the path and size of a file in Options.HostFiles.
type HostFile struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes,omitempty"`
}

// Outlet is a connected unix socket of a tree whose other end is a service of the host, such as its journal.
type Outlet struct {
	Inode uint32 `json:"inode"` // inode of the tree's end
	Path  string `json:"path"`  // the path that the service listens on
	// Greeting is the first data to send on a new stream connection. It is "" for a datagram socket.
	Greeting string `json:"greeting,omitempty"`
}

// DumpRequest asks for a final dump.
type DumpRequest struct {
	Tree    Tree
	Options Options
	// FinalState is Running, Stopped or Dead (the default). The images match only the files as they are during the
	// hold. If the tree keeps running, copy its files during the hold, including image.LinkRemaps.
	FinalState migration.FinalState
	Images     *os.File // an open, empty directory; the engine does not close it

	// Pages is a connected stream socket on which the engine speaks CRIU's page-server protocol as the client
	// (image.ServePages is the other end). The engine closes its own copies before Dump returns; the caller closes this
	// one. nil writes the pages into Images.
	Pages *os.File

	// Lazy omits private anonymous memory from the images. Its pagemap entries have image.PELazy without
	// image.PEPresent. The caller reads it with track.OpenStill from the held tree, whose memory does not change until
	// the verdict. Only a lazy restore accepts such images.
	//
	// Pages must be nil (errs.Invalid). Without Features.LazyPages, or if the tree has too much memory,
	// the dump fails with ErrNotLazy (errs.Refused) before it touches the tree, and can be retried without Lazy.
	Lazy bool

	// LazyShared lets a lazy dump also omit shared memory: anonymous mappings and memfds that the tree has mapped. It
	// is marked and read like private memory. A lazy restore does not fill it, so it must be in the images by then. The
	// engine may still write any of it to the images.
	LazyShared bool

	// BeforeFreeze, if not nil, runs when the engine is ready to freeze the tree, which still runs untouched. Use it to
	// copy what the tree wrote while the engine started. It should be brief, because the engine has already inspected
	// the tree. An error from it ends the dump.
	BeforeFreeze func(ctx context.Context) error

	// AtFreeze, if not nil, runs while the engine writes the images, with the tree frozen and its network locked. Use
	// it for a last inspection of the tree, but note that the engine may temporarily change executable memory and
	// registers.
	//
	// Dump waits for it without a time limit, and an error from it aborts the dump. If the dump fails, the tree resumes
	// first and AtFreeze's ctx ends afterwards.
	AtFreeze func(ctx context.Context) error

	Timeout time.Duration // longest time without progress before the hold; default 60 s
}

// Check returns an error if the request contradicts itself.
func (r DumpRequest) Check() error {
	if r.Lazy && r.Pages != nil {
		return errs.New(errs.Invalid, "dump pid %d: a lazy dump leaves the pages to the caller and takes no socket for them", r.Tree.Pid)
	}
	return nil
}

// RestoreRequest asks for a tree to be rebuilt.
type RestoreRequest struct {
	Images     *os.File // an open directory with a complete image, or a lazy one with Lazy; the engine does not close it
	Options    Options
	FinalState migration.FinalState // Running or Stopped; "" means Running
	// Cgroup is the absolute path of an empty cgroup v2 directory made for this tree.
	Cgroup string
	// Inherit maps the keys of external resources to open descriptors, which the engine does not close. A network
	// namespace has the key from the dump's Options.External, and passes no traffic until the hold ends.
	Inherit map[string]*os.File

	// Lazy restores the images of a lazy dump. A filler.Filler must already listen in Images (errs.Invalid). It gets each
	// process's userfaultfd, serves faults during the restore, and fills the rest after the hold (filler.Filler.Fill).
	//
	// Commit fails with errs.Conflict until the Filler has vouched that it has every page. That failure does not decide
	// the hold. A released tree blocks on each page that is not filled yet. If the Filler dies, the tree is killed
	// before it can read zeros instead of its data.
	//
	// Without Features.LazyPages the restore fails with ErrNotLazy (errs.Refused) and leaves nothing behind.
	Lazy bool

	// AtReady, if not nil, runs after all setup that needs no images, such as starting the engine's process in Cgroup.
	// This lets a restore start during the copy and leaves little for the blackout.
	//
	// The images must be complete when AtReady returns, and its result overrides Lazy. It may block as long as ctx
	// allows. An error ends the restore and leaves nothing behind.
	AtReady func(ctx context.Context) (lazy bool, err error) `json:"-"`

	// Trial says that the hold will be aborted. The engine may leave out slow work that only a running tree needs, and Commit
	// may fail.
	Trial bool `json:",omitempty"`

	// Timeout is the longest time without progress between AtReady and the hold. The default is 60 s.
	Timeout time.Duration
}

// Stats holds an operation's measurements. Unknown values are zero.
type Stats struct {
	Freezing     time.Duration `json:"freezing_ns,omitempty"` // from the first thread's stop to the last's
	Frozen       time.Duration `json:"frozen_ns,omitempty"`   // time from the freeze to the hold
	Restore      time.Duration `json:"restore_ns,omitempty"`
	PagesScanned uint64        `json:"pages_scanned,omitempty"`
	PagesWritten uint64        `json:"pages_written,omitempty"`
	PagesParent  uint64        `json:"pages_parent,omitempty"` // only in stored reports of moves that used CRIU's pre-dump
	// CRIUTasks counts the threads, first ones included, that a held dump has left to CRIU. With Options.CarryTasks,
	// CRIUReason tells a person why.
	CRIUTasks  int    `json:"criu_tasks,omitempty"`
	CRIUReason string `json:"criu_reason,omitempty"`
}
