// Package api is what a worker answers to: the Worker interface with its contract, its types, and an HTTP client and handler
// for it that run over an SSH channel. It is the only package of the worker that the coordinator imports.
package api

import (
	"cmp"
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/atrest"
	"drover/internal/migration"
	"drover/internal/reason"
	"drover/internal/workload"
)

// Worker is one host's agent. Every call is idempotent: repeating one that succeeded succeeds and changes nothing. Errors
// are errs.Error values, on both sides of the wire. A call that carries an epoch older than the newest the worker has seen
// for that workload is refused with errs.Conflict.
type Worker interface {
	// Host is what this host says of itself, Workloads of the trees that are here. Both are told with each heartbeat, too.
	Host(ctx context.Context) (HostFacts, error)
	Workloads(ctx context.Context) ([]workload.Status, error)
	// Command begins a maintenance's command, at most once for the order's ID, and says how it stands.
	Command(ctx context.Context, order CommandOrder) (CommandState, error)

	// Start starts or adopts spec's tree and returns when it runs.
	Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error)
	// Stop ends the tree: signal (0: SIGTERM), then SIGKILL after grace (0: 10 s). The workload stays listed as exited.
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error)
	// Remove forgets an exited workload and its files; force stops it first.
	Remove(ctx context.Context, name string, force bool) error
	// RemoveCopy forgets what is here of a workload that another host owns at epoch: a fenced tree, one that has ended, or one of
	// an older epoch, which is killed if it runs. The workload itself is errs.Conflict. Its volumes' files stay with keepFiles, else they go as when a
	// tree moves away.
	RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error
	// Continue lets a stopped tree run. epoch is the workload's, which this host owns: a fenced tree, whose workload moved away,
	// is refused (errs.Refused) unless that epoch is newer than the one it was left at.
	Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)
	// Logs copies the workload's output to w; with follow until ctx is done or the tree has exited.
	Logs(ctx context.Context, name string, opts LogOptions, w io.Writer) error

	// Checkpoint writes a complete image of the tree into dir on this host (absolute; made 0700, must not exist or be empty).
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (CheckpointReport, error)
	// Restore brings a workload back from such a directory; a workload of that name must not be alive here. key is that of its restore points, which
	// checkpoints do without.
	Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret) (workload.Status, error)

	// Withdraw takes back an order to start, restore or continue a workload at epoch, of which nobody has heard what became. It waits for one that is
	// being carried out. If it was carried out nothing changes, and the status has that epoch; otherwise it is refused should it still come.
	Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error)

	// Protect has this host take restore points of a workload that runs here, until it does not or Unprotect is called; a later order takes the
	// place of an earlier one. Status.Points says how far it is.
	Protect(ctx context.Context, name string, p Protection) error
	// Unprotect has it take no more. If it took none, boots may start the workload's service again.
	Unprotect(ctx context.Context, name string) error
	// Points lists the restore points that this host keeps of a workload, the newest first.
	Points(ctx context.Context, name string) ([]Point, error)
	// DropPoints removes them all.
	DropPoints(ctx context.Context, name string) error
	// MovePoints sends them all to another host, which keeps them from then on, and returns when it has them. Repeated, it goes on where it was cut short.
	MovePoints(ctx context.Context, name string, m PointsMove) error
	// Cede keeps the host's service manager from starting a workload that has ended. It refuses if that runs it again.
	Cede(ctx context.Context, name string) error
	// Holder names the machine that answers at once at a workload's address, "" if none does.
	Holder(ctx context.Context, name string, at Address) (string, error)
	// Drill restores a workload from a point that this host keeps, in a network of its own and with copies of its files, and removes it again.
	Drill(ctx context.Context, name string, req DrillRequest) (DrillReport, error)
	// Probe asks a workload that runs here whether it works.
	Probe(ctx context.Context, name string, req ProbeRequest) (ProbeReport, error)

	// Inspect looks at a workload and says what a host must have to take it. It changes nothing.
	Inspect(ctx context.Context, name string) (Inventory, error)
	// Judge says whether this host can take a tree with that inventory. It changes nothing and looks at files, pids, ports,
	// CPU features, memory and versions.
	Judge(ctx context.Context, inv Inventory) ([]Finding, error)

	// Open opens this host's session of a migration, Source or Target, and returns when it is ready: a target has reserved
	// what it needs, a source begins its rounds. It is the only call that begins anything.
	Open(ctx context.Context, req OpenRequest) (SessionState, error)
	// Session is the state of a session, errs.NotFound if this worker has none of that id.
	Session(ctx context.Context, id migration.ID) (SessionState, error)
	// Watch calls f with every event of a session after sequence number after, until the session has ended, ctx is done or f
	// fails. Events are kept while the session lives, progress ones only the newest.
	Watch(ctx context.Context, id migration.ID, after uint64, f func(Event) error) error
	// CutOver lets a source that said StepReady freeze its tree.
	CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error
	// Decide delivers the verdict and returns when it has been acted on. Commit on a target: the tree is released and the
	// answer carries when. Commit on a source: noted; the tree stays held for probation. Abort and Reclaim: undone. The epoch
	// is the one the verdict brings: e for Abort, e+1 for Commit, e+2 for Reclaim.
	Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (SessionState, error)
	// Confirm ends a committed session: a source's tree gets its final state, a target drops its images. Only then may a
	// source be dead.
	Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (SessionState, error)
	// SetBandwidth limits what a source sends, in bytes a second on the wire; 0 is no limit. It takes effect at once.
	SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error
}

// HostFacts are what a host says of itself.
type HostFacts struct {
	Name        string          `json:"name"`
	Address     string          `json:"address"`                    // host:port of its worker
	Version     string          `json:"version"`                    // drover's
	Format      int             `json:"format,omitempty" since:"2"` // the newest that it reads and writes (compat.Format); 0 is the first release's
	Engine      engine.Features `json:"engine"`
	Boot        string          `json:"boot"` // boot id: another one means that every tree is gone
	CPUs        int             `json:"cpus"`
	MemoryTotal int64           `json:"memory_total"` // bytes
	MemoryFree  int64           `json:"memory_free"`  // bytes available, less what sessions have reserved
	Stores      *Stores         `json:"stores,omitempty"`
	Kept        []Kept          `json:"kept,omitempty"` // by workload
	Points      []KeptPoints    `json:"points,omitempty" since:"2"`
	PointsFull  bool            `json:"points_full,omitempty" since:"2"` // it keeps restore points of no further workload
	DiskFree    int64           `json:"disk_free"`                       // bytes, of the state directory
	Load1       float64         `json:"load1"`
	SetAside    []SetAside      `json:"set_aside,omitempty" since:"2"`
	Started     time.Time       `json:"started"` // of the worker
	// CertificateUntil is when the worker's certificates run out unless it renews them before.
	CertificateUntil time.Time `json:"certificate_until,omitzero"`
	// Trusts and SignedBy are fingerprints: the authorities that the worker trusts, and the one that signed its certificates.
	Trusts   []string `json:"trusts,omitempty"`
	SignedBy string   `json:"signed_by,omitempty"`
	// Lean says that it takes a tree with workload.LeanNeed free, if it has no more.
	Lean bool `json:"lean,omitempty" since:"3"`
}

// Stores are what a host has free for stores, where that is not simply what memory is free.
type Stores struct {
	Limit  int64 `json:"limit,omitempty"` // bytes of memory that all may take together; 0 is all there is
	Memory int64 `json:"memory"`          // bytes of memory that are left
	Spill  int64 `json:"spill,omitempty"` // bytes of a disk, for what has no room there
}

// SetAside is a directory that holds what a volume has taken the place of on a host. It goes back when the workload leaves; if the workload ended
// there or was forgotten, it is its user's.
type SetAside struct {
	Path     string    `json:"path"`
	Volume   string    `json:"volume"`
	Workload string    `json:"workload"`
	Since    time.Time `json:"since"`
}

// Kept are pages that a host keeps of a workload that was there or began to come, for when it comes again: they need not be sent
// then. Their memory counts as free.
type Kept struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`
	Bytes    int64           `json:"bytes"` // of memory
	Until    time.Time       `json:"until"` // if nothing else needs it before
}

// Room is what the host has free for trees that come.
func (f HostFacts) Room() workload.Room {
	r := workload.Room{Memory: f.MemoryFree, Store: f.MemoryFree}
	if f.Stores != nil {
		r.Store, r.Spill = f.Stores.Memory, f.Stores.Spill
	}
	return r
}

// LogOptions choose what Logs copies.
type LogOptions struct {
	Stream string `json:"stream"` // "stdout", "stderr" or "" for both
	Tail   int    `json:"tail"`   // last lines only; 0 is all
	Follow bool   `json:"follow"`
	// Since leaves out what was written before, as far as the worker has noted how much that was: to a second or so.
	Since time.Time `json:"since,omitzero" since:"2,needed"`
	// Pieces asks for the output as pieces that say where they belong: what is written is what WritePiece writes, for PieceReader to read.
	Pieces bool `json:"pieces,omitempty" since:"2,needed"`
	// From says for a stream where to begin, whatever Tail and Since say: where the last piece ended that the caller has. It means the same on every host
	// that the workload comes to.
	From map[string]int64 `json:"from,omitempty" since:"2,needed"`
}

// CheckpointReport says what a checkpoint made.
type CheckpointReport struct {
	Dir    string               `json:"dir"`
	Bytes  int64                `json:"bytes"`
	Final  migration.FinalState `json:"final_state"`
	Stats  engine.Stats         `json:"stats"`
	Digest string               `json:"digest"` // of the manifest, hex SHA-256; Restore refuses a directory that does not match its own
}

// OpenRequest opens a session.
type OpenRequest struct {
	Migration migration.ID    `json:"migration"`
	Role      migration.Role  `json:"role"`
	Epoch     migration.Epoch `json:"epoch"` // the workload's epoch now
	Spec      workload.Spec   `json:"spec"`
	Source    Peer            `json:"source"`
	Target    Peer            `json:"target"`
	Inventory Inventory       `json:"inventory"`
	Options   MoveOptions     `json:"options"`
	Permit    string          `json:"permit,omitempty"`  // for a source: the transfer's certificate (pki.Transfer), authorized_keys form
	Past      []PastMove      `json:"past,omitempty"`    // the newest first, at most 16
	DryRun    bool            `json:"dry_run,omitempty"` // two rounds and a forecast; never freezes, and can only be aborted
	// HostLimit is what all sources of the source's host may send together, in bytes a second, 0 for no limit: so that it holds from the first
	// byte on, whenever the host last heard of it. nil says nothing of it.
	HostLimit *int64 `json:"host_limit,omitempty"`
	// Boot is the host's boot id as the migration's record has it, "" if nobody knew it. A host that has booted since refuses: what is
	// opened there later would pass for what that restart has ended.
	Boot string `json:"boot,omitempty"`
}

// Peer is a worker as the other one reaches it.
type Peer struct {
	Host    string `json:"host"`
	Address string `json:"address"`
}

// Step is how far a session has come.
type Step string

const (
	StepOpen     Step = "open"            // ready; a source's rounds run
	StepReady    Step = "ready-to-freeze" // source: rounds have done what they can, asks for CutOver; rounds go on meanwhile
	StepFrozen   Step = "frozen"          // source: the tree is held
	StepStaged   Step = "staged"          // target: all is there, digests equal; source: has sent it and heard so
	StepHeld     Step = "held"            // target: rebuilt, waits
	StepReleased Step = "released"        // target: runs or is stopped as asked
	StepDone     Step = "done"            // confirmed
	StepUndone   Step = "undone"          // aborted or reclaimed, and undone
	StepFailed   Step = "failed"          // cannot go on and waits for Abort (before the verdict) or Reclaim (target after it)
)

// SessionState is what a worker says of one session.
type SessionState struct {
	Migration migration.ID      `json:"migration"`
	Workload  string            `json:"workload"`
	Role      migration.Role    `json:"role"`
	Epoch     migration.Epoch   `json:"epoch"`
	Step      Step              `json:"step"`
	Verdict   migration.Verdict `json:"verdict,omitempty"`
	DryRun    bool              `json:"dry_run,omitempty"` // the record does not know it
	Error     string            `json:"error,omitempty"`   // step failed: why
	Next      string            `json:"next,omitempty"`    // step failed: what to do
	Kind      string            `json:"kind,omitempty"`    // step failed: errs.Kind's name
	Digest    string            `json:"digest,omitempty"`
	Progress  Progress          `json:"progress"`
	FrozenAt  time.Time         `json:"frozen_at,omitzero"`      // source's clock
	FrozenFor time.Duration     `json:"frozen_for_ns,omitempty"` // how long the source's tree has not run, measured on the source
	// SendsNoMore is true on a source whose worker was restarted while its tree was held: what the target does not have, it will not get.
	SendsNoMore bool `json:"sends_no_more,omitempty"`
	// ReleasedAt is when a target's tree could run its first instruction, by the target's clock; zero after a restart of its worker.
	ReleasedAt time.Time `json:"released_at,omitzero"`
	// Alive says of a released target: its root still runs. ExitSignal is the signal that ended it, 0 if none.
	Alive      bool `json:"alive,omitempty"`
	ExitSignal int  `json:"exit_signal,omitempty"`
	// ExitCode is with which it has ended, nil if it has not, or if that is not known. Only 0 says that it has done its work.
	ExitCode *int `json:"exit_code,omitempty" since:"2"`
	// NeverRan is true on a target whose tree has not executed an instruction and never will.
	NeverRan bool `json:"never_ran,omitempty"`
	// Filling says of a target how much of the tree's memory is in place, nil when all of it is. Until then its source may not be
	// confirmed.
	Filling *Filling `json:"filling,omitempty"`
}

// Filling is how much of a tree's private memory is in place, in bytes.
type Filling struct {
	Done uint64 `json:"done"`
	All  uint64 `json:"all"`
	// Unsynced says that files of the tree are not on the disk yet.
	Unsynced bool `json:"unsynced,omitempty" since:"2"`
}

// Progress is a source's view of its rounds.
type Progress struct {
	Tracker     string `json:"tracker,omitempty"`
	Compression string `json:"compression,omitempty"`
	Round       int    `json:"round"` // from 1; 0 before the first
	PagesTotal  uint64 `json:"pages_total"`
	PagesSent   uint64 `json:"pages_sent"` // over all rounds
	PagesLeft   uint64 `json:"pages_left"` // of this round, an estimate
	// PagesKept are those that the target had from an earlier visit when it began, PagesFound those of them that the tree still has, or
	// has again: they need not be sent.
	PagesKept     uint64        `json:"pages_kept,omitempty"`
	PagesFound    uint64        `json:"pages_found,omitempty"`
	WireBytes     uint64        `json:"wire_bytes"`
	Rate          float64       `json:"rate"`                // bytes a second on the wire, of late
	DirtyRate     float64       `json:"dirty_rate"`          // pages a second
	BlackoutGuess time.Duration `json:"blackout_guess_ns"`   // if it cut over now
	Bandwidth     int64         `json:"bandwidth,omitempty"` // the migration's own limit, bytes a second; 0 is none
	Limit         int64         `json:"limit,omitempty"`     // what it may send now, by that and by its host's limit; 0 is no limit
	Throttle      int           `json:"throttle,omitempty"`  // percent of its time that is taken from the tree now
	// Note is why it cuts over although the blackout will be longer than asked for, for people; "" if it will not be.
	Note string `json:"note,omitempty"`
	// Stranded counts the TCP connections that had not finished opening or closing at the freeze, and do not move.
	Stranded int `json:"stranded,omitempty" since:"3"`
	// Waits says why it goes on copying although its rounds have done what they can; it has no code if it does not.
	Waits    reason.Reason `json:"waits,omitzero" since:"2"`
	TimeLeft time.Duration `json:"time_left_ns"`
	Rounds   []Round       `json:"rounds,omitempty"`
	Expected Expected      `json:"expected,omitzero"`  // of what BlackoutGuess is made
	Forecast *Forecast     `json:"forecast,omitempty"` // of a dry run that has come to its end
}

// Expected are the parts of a predicted blackout, before past moves have corrected them.
type Expected struct {
	Way  string        `json:"way"`     // that the memory goes
	Own  time.Duration `json:"own_ns"`  // freezing, dumping, rebuilding: what the link has nothing to do with
	Link time.Duration `json:"link_ns"` // sending what is dirty
}

// PastMove is what a move over the same hosts has taken.
type PastMove struct {
	Way  string        `json:"way"`
	Own  time.Duration `json:"own_ns"`  // as Expected's
	Took time.Duration `json:"took_ns"` // what that part came to
}

// Ends of a forecast.
const (
	EndsWithin   = "within-budget"
	EndsOver     = "over-budget"
	EndsGivingUp = "gives-up"
)

// Forecast is what a migration would come to if the tree and the link went on as two real rounds have found them.
type Forecast struct {
	Ends      string        `json:"ends"`
	Blackout  time.Duration `json:"blackout_ns"`              // with which it would cut over, or give up
	Rounds    int           `json:"rounds"`                   // in all
	Took      time.Duration `json:"took_ns"`                  // up to the freeze
	WireBytes uint64        `json:"wire_bytes"`               // in all
	DirtyRate float64       `json:"dirty_rate"`               // pages a second
	Rate      float64       `json:"rate"`                     // bytes a second on the wire
	Throttle  int           `json:"throttle,omitempty"`       // percent of its time that would be taken from the tree in the end
	File      string        `json:"file,omitempty" since:"2"` // that makes the blackout longer than allowed
}

// Round is the report of one finished round; Final marks the pass in the freeze.
type Round struct {
	N          int              `json:"n"`
	Final      bool             `json:"final,omitempty"`
	Track      track.RoundStats `json:"track"`
	PagesSent  uint64           `json:"pages_sent"`
	PagesFound uint64           `json:"pages_found,omitempty"` // there from an earlier visit
	WireBytes  uint64           `json:"wire_bytes"`
	Took       time.Duration    `json:"took_ns"`
}

// Event is something that happened in a session.
type Event struct {
	Seq   uint64       `json:"seq"` // from 1, without gaps but for dropped progress
	Time  time.Time    `json:"time"`
	Host  string       `json:"host"`
	State SessionState `json:"state"`
	Note  string       `json:"note,omitempty"` // for people
}

// Verdict words of the doctor.
const (
	Go         = "GO"
	GoWithFlag = "GO-WITH-FLAG" // drover sets the flag itself; said so that it can be known
	NoGo       = "NO-GO"
)

// Grades of a verdict. Who does not know them goes by the verdict alone.
const (
	// Warning goes with GO: the workload can move, but somebody should know this before it does.
	Warning = "warning"
	// Unfinished goes with NO-GO: the doctor has not seen everything yet. It goes on where it stopped when it is asked again.
	Unfinished = "unfinished"
)

// Finding is one thing the doctor looked at.
type Finding struct {
	Check   string `json:"check"` // "cpu", "files", "pids", …
	Host    string `json:"host"`
	Verdict string `json:"verdict"`
	Detail  string `json:"detail"`
	Flag    string `json:"flag,omitempty"` // with GO-WITH-FLAG
	Mend    string `json:"mend,omitempty"` // with NO-GO or a warning: how
	Grade   string `json:"grade,omitempty" since:"2"`
}

// Inventory is what a tree has and a target must offer. All lists are bounded (10,000 files, 4,096 processes) and Truncated
// says when one was cut.
type Inventory struct {
	Workload   string          `json:"workload"`
	Host       string          `json:"host"`
	Spec       workload.Spec   `json:"spec"`
	Epoch      migration.Epoch `json:"epoch"`
	Engine     engine.Features `json:"engine"`
	CPU        CPU             `json:"cpu"`
	Processes  []Process       `json:"processes"`
	Files      []File          `json:"files"`     // open or mapped, outside volumes that are carried
	Listeners  []Listener      `json:"listeners"` // with the host's network only
	OwnPidNS   bool            `json:"own_pid_ns"`
	OwnNetNS   bool            `json:"own_net_ns"`
	OwnIPCNS   bool            `json:"own_ipc_ns"`
	OwnMountNS bool            `json:"own_mount_ns"`
	MAC        string          `json:"mac,omitempty"` // that answers for the workload's address now
	RSS        int64           `json:"rss"`           // workload.Memory.Apart
	Dirty      int64           `json:"dirty"`         // bytes carried in volumes
	Options    engine.Options  `json:"options"`
	Findings   []Finding       `json:"findings"` // of the source's own look: io_uring, userfaultfd, MPTCP, terminals, …
	Truncated  bool            `json:"truncated,omitempty"`
	// StoppedPids are those stopped by a signal before anything began, in the tree's own pid namespace.
	StoppedPids []int `json:"stopped_pids,omitempty"`
	// Format is the newest format that the source reads and writes (compat.Format); 0 is the first release, which compares no file's content.
	Format int `json:"format,omitempty" since:"2"`
	// Carried are the directories of the volumes that are carried, by their path on the host.
	Carried map[string]Origin `json:"carried,omitempty" since:"2"`
	// Weights are what is carried of each volume, in bytes that it takes on a disk, by its path on the host; Dirty is their sum.
	Weights  map[string]int64 `json:"weights,omitempty" since:"2"`
	Distinct int64            `json:"distinct,omitempty" since:"2"` // workload.Memory.Distinct; 0 is as much as RSS
	// Unit is the service of systemd that the tree is, or was where it was adopted: a target's systemd takes it over.
	Unit string `json:"unit,omitempty" since:"3"`
	// Protected says that the workload has restore points: no boot of the target may start its unit. A coordinator sets it.
	Protected bool `json:"protected,omitempty" since:"3"`
	// Container is nil unless the tree is one.
	Container *Container `json:"container,omitempty" since:"3,needed"`
	// Settings are what was set on the tree; Accounts are the source's names for its users and groups.
	Settings Settings `json:"settings,omitzero" since:"3"`
	Accounts Accounts `json:"accounts,omitzero" since:"3"`
	// Needs are kinds of memory that the tree has, or may have, and that older kernels lack.
	Needs []string `json:"needs,omitempty" since:"2"`
	// Nameless are the paths that programs of the tree had before they were replaced or deleted.
	Nameless []string `json:"nameless,omitempty" since:"3"`
	// Copies says that the tree cannot move without copies of its programs (package programs).
	Copies bool  `json:"programs_that_come_along,omitempty" since:"3,needed"`
	Root   *Root `json:"root,omitempty" since:"3"` // nil unless it can come along
	// OwnRoot says that the tree has a root that is no other's: no directory of the target can take its place.
	OwnRoot bool `json:"own_root,omitempty" since:"3,needed"`
	// Mounts are where file systems of its host are mounted that the tree uses, and that the target has of its own; outer ones first.
	Mounts []string `json:"mounts,omitempty" since:"3,needed"`
	// Terminals are the pseudo-terminals that the tree has among those of its host: "/dev/pts/3".
	Terminals []string `json:"terminals,omitempty" since:"3"`
	// Found are the directories that belong to the tree besides its user's volumes. All else here counts them as volumes.
	Found []FoundVolume `json:"found,omitempty" since:"3"`
	// Sockets are the paths of the tree's unix sockets in directories that do not move with it.
	Sockets []string `json:"sockets,omitempty" since:"3"`
}

// Memory is how much memory the tree has.
func (i Inventory) Memory() workload.Memory {
	return workload.Memory{Distinct: cmp.Or(i.Distinct, i.RSS), Apart: i.RSS}
}

// Kinds of memory in Inventory.Needs.
const (
	Droppable = "droppable" // mmap's MAP_DROPPABLE
	Guarded   = "guarded"   // madvise's MADV_GUARD_INSTALL
)

// CPU is what a host's processor offers.
type CPU struct {
	Vendor   string   `json:"vendor"`
	Model    string   `json:"model"`
	Features []string `json:"features"` // /proc/cpuinfo's flags, sorted
}

// Process is one process of a tree.
type Process struct {
	Pid    int    `json:"pid"`  // in the tree's pid namespace
	Host   int    `json:"host"` // its pid as the host sees it
	TIDs   []int  `json:"tids"` // in the tree's pid namespace
	UID    int    `json:"uid"`
	State  string `json:"state"` // /proc/PID/stat's letter
	Comm   string `json:"comm"`
	Caps   uint64 `json:"caps,omitempty"`   // permitted capabilities, by bit (capabilities(7))
	Bounds uint64 `json:"bounds,omitempty"` // its bounding set, likewise: what it may gain
}

// File is one file a tree has open or mapped.
type File struct {
	Path    string `json:"path"` // as the tree sees it
	Size    int64  `json:"size"`
	Mode    uint32 `json:"mode"`
	BuildID string `json:"build_id,omitempty"` // hex, mapped ELF files
	Mapped  bool   `json:"mapped,omitempty"`
	Append  bool   `json:"append,omitempty"` // open for writing, or mapped shared and writable
	// Grows says of a file that is written that each write makes it longer: whoever writes it appends.
	Grows bool `json:"grows,omitempty" since:"2"`
	// Digest is of the content (worker/doctor/digest), of regular files without a build-id. Unread is how many bytes are still to be read for it.
	// Neither is there if the file could not be read.
	Digest string `json:"digest,omitempty" since:"2"`
	Unread int64  `json:"unread,omitempty" since:"2"`
	// Program says that the file comes along if the target has another one, Bound that it has come along before.
	Program bool `json:"program,omitempty" since:"3"`
	Bound   bool `json:"bound,omitempty" since:"3"`
	// Origin is there for files that other hosts may see too.
	Origin *Origin `json:"origin,omitempty" since:"2"`
}

// Origin says where a file comes from in words that mean the same on every host that mounts its file system.
type Origin struct {
	Type   string `json:"type"`   // of the file system
	Source string `json:"source"` // what is mounted, as in "nas:/export"
	Inode  uint64 `json:"inode"`
	// Marks are the inode numbers and times of the last change (ctime) of the file and of the directories above it in its file system.
	Marks []string `json:"marks"`
}

// Listener is a port a tree listens on.
type Listener struct {
	Proto   string `json:"proto"` // tcp, tcp6, udp, udp6, mptcp
	Address string `json:"address"`
	Port    int    `json:"port"`
}
