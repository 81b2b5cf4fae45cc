// Package api defines a worker's API: its calls, their types, and an HTTP client and handler that run over an SSH
// channel. It is the only worker package that the coordinator imports.
//
// Start with Calls, from which the client and the handler are made.
package api

import (
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

// HostFacts is a host's description of itself.
type HostFacts struct {
	Name        string          `json:"name"`
	Address     string          `json:"address"`          // host:port of its worker
	Version     string          `json:"version"`          // drover's
	Format      int             `json:"format,omitempty"` // its protocol.Current
	Engine      engine.Features `json:"engine"`
	Boot        string          `json:"boot"` // boot id; if it changes, every tree is gone
	CPUs        int             `json:"cpus"`
	MemoryTotal int64           `json:"memory_total"` // bytes
	MemoryFree  int64           `json:"memory_free"`  // bytes available, less what sessions have reserved
	Stores      *Stores         `json:"stores,omitempty"`
	Kept        []Kept          `json:"kept,omitempty"` // the page cache, by workload
	Points      []KeptPoints    `json:"points,omitempty"`
	PointsFull  bool            `json:"points_full,omitempty"` // no space for another workload's restore points
	DiskFree    int64           `json:"disk_free"`             // bytes, of the state directory
	Load1       float64         `json:"load1"`
	SetAside    []SetAside      `json:"set_aside,omitempty"`
	OldData     []OldData       `json:"old_data,omitempty"`
	Started     time.Time       `json:"started"` // of the worker
	Booted      time.Time       `json:"booted,omitzero"`
	// DecisionsSum is the Sum of the LocalDecisions that it has. Undecided are the first few of its items that need one.
	DecisionsSum string   `json:"decisions_sum,omitempty"`
	Undecided    []string `json:"undecided,omitempty"`
	// CertificateUntil is when the worker's certificates expire unless renewed.
	CertificateUntil time.Time `json:"certificate_until,omitzero"`
	// Trusts and SignedBy are fingerprints: the authorities that the worker trusts, and the one that signed its
	// certificates.
	Trusts   []string `json:"trusts,omitempty"`
	SignedBy string   `json:"signed_by,omitempty"`
	// Lean is true if the host can accept a tree with only workload.LeanNeed free.
	Lean bool `json:"lean,omitempty"`
	// Bridges is always true: a leader of protocol.Previous moves no set of containers to a host without it.
	Bridges bool `json:"bridges,omitempty"`
	// Pods is true if the host is set up to take the pods of Kubernetes.
	Pods bool `json:"pods,omitempty"`
	// Tunnel is the host's tunnel endpoint for the cluster's networks, and Routes is the version of its routes.
	Tunnel routes.Report  `json:"tunnel,omitzero"`
	Routes routes.Version `json:"routes,omitzero"`
	// Problems are what the worker has found wrong on its host, and cannot repair. Their texts do not name the host.
	Problems []reason.Reason `json:"problems,omitempty"`
	// Tracker is the tracker that the host uses unless a move names another. KernelLacks lists what its kernel lacks.
	Tracker     string          `json:"tracker,omitempty"`
	KernelLacks []KernelFeature `json:"kernel_lacks,omitempty"`
}

// Stores is a host's capacity for page stores, if that differs from its free memory.
type Stores struct {
	Limit  int64 `json:"limit,omitempty"` // total bytes of memory allowed; 0 is no limit
	Memory int64 `json:"memory"`          // bytes of memory that are left
	Spill  int64 `json:"spill,omitempty"` // bytes of disk for what does not fit in memory
}

// SetAside is a directory with the content that a volume replaced on a host. It is put back when the workload moves
// away. If the workload exits there or is removed, it is left to the user.
type SetAside struct {
	Path     string    `json:"path"`
	Volume   string    `json:"volume"`
	Workload string    `json:"workload"`
	Since    time.Time `json:"since"`
	// Bytes is the space that it takes on the disk. It is 0 until the host has measured that.
	Bytes int64 `json:"bytes,omitempty"`
}

// OldData is a directory or file that was a volume of a workload which has left a host, or was removed there.
type OldData struct {
	Path     string `json:"path"`
	Workload string `json:"workload"`
}

// Kept is an entry of a host's page cache: pages of a workload that moved away or whose move there failed, which its
// next move there need not send. Their memory counts as free.
type Kept struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`
	Bytes    int64           `json:"bytes"` // of memory
	Until    time.Time       `json:"until"` // expiry; it may be evicted earlier
}

// Room returns the host's capacity for incoming trees.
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
	// Since skips earlier output, with a precision of about a second.
	Since time.Time `json:"since,omitzero"`
	// Pieces frames the output with WritePiece, so that a PieceReader gets each part's stream and offset.
	Pieces bool `json:"pieces,omitempty"`
	// From gives the start offset per stream, overriding Tail and Since. It is usually the end of the last piece
	// received. Offsets stay valid when the workload moves.
	From map[string]int64 `json:"from,omitempty"`
}

// CheckpointReport describes a finished checkpoint.
type CheckpointReport struct {
	Dir    string               `json:"dir"`
	Bytes  int64                `json:"bytes"`
	Final  migration.FinalState `json:"final_state"`
	Stats  engine.Stats         `json:"stats"`
	Digest string               `json:"digest"` // hex SHA-256 of the manifest, which Restore verifies
	// Warning says why the checkpoint lacks directories that the workload uses. Only a worker of 0.4.0 takes such a one.
	Warning string `json:"warning,omitempty"`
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
	// HostLimit is the total bandwidth of all sources on the source's host, in bytes a second. It is sent here so that
	// it applies from the first byte. 0 is no limit; nil leaves it unchanged.
	HostLimit *int64 `json:"host_limit,omitempty"`
	// Boot is the host's boot id in the migration's record, or "" if unknown. A host that has rebooted since refuses,
	// because the coordinator would take the reboot as proof that the new session is dead.
	Boot string `json:"boot,omitempty"`
	// With are the migrations of the other members of its set. All are frozen before any is dumped.
	With []migration.ID `json:"with,omitempty"`
	// Restarting is set if some members move live and others cold. It has the migrations of the latter, which may include
	// this one.
	Restarting []migration.ID `json:"restarting,omitempty"`
}

// Peer is a worker's name and address.
type Peer struct {
	Host    string `json:"host"`
	Address string `json:"address"`
}

// Step is how far a session has come.
type Step string

const (
	StepOpen     Step = "open"            // ready; a source's rounds run
	StepReady    Step = "ready-to-freeze" // source: asks for CutOver; rounds continue meanwhile
	StepFrozen   Step = "frozen"          // source: the tree is held
	StepStaged   Step = "staged"          // the target has everything and the digests match
	StepHeld     Step = "held"            // target: restored and waiting
	StepReleased Step = "released"        // target: runs or is stopped as asked
	StepDone     Step = "done"            // confirmed
	StepUndone   Step = "undone"          // rolled back after Abort or Reclaim
	StepFailed   Step = "failed"          // waits for Abort, or for Reclaim on a committed target
)

// SessionState is a worker's report on one session.
type SessionState struct {
	Migration migration.ID      `json:"migration"`
	Workload  string            `json:"workload"`
	Role      migration.Role    `json:"role"`
	Epoch     migration.Epoch   `json:"epoch"`
	Step      Step              `json:"step"`
	Verdict   migration.Verdict `json:"verdict,omitempty"`
	DryRun    bool              `json:"dry_run,omitempty"` // dry runs are not in the record
	Error     string            `json:"error,omitempty"`   // step failed: why
	Next      string            `json:"next,omitempty"`    // step failed: what to do
	Kind      string            `json:"kind,omitempty"`    // step failed: errs.Kind's name
	Digest    string            `json:"digest,omitempty"`
	Progress  Progress          `json:"progress"`
	FrozenAt  time.Time         `json:"frozen_at,omitzero"`      // source's clock
	FrozenFor time.Duration     `json:"frozen_for_ns,omitempty"` // how long the source's tree has not run, measured on the source
	// NotLive is true if this workload's own dump or restore has failed, so that a cold move may succeed. It lasts beyond
	// the rollback.
	NotLive bool `json:"not_live,omitempty"`
	// SendsNoMore is true on a source whose worker restarted while the tree was held. The target will receive nothing
	// more.
	SendsNoMore bool `json:"sends_no_more,omitempty"`
	// HoldBroken is when a source found its held tree thawed without a verdict, and froze it again. It is zero otherwise.
	HoldBroken time.Time `json:"hold_broken,omitzero"`
	// ReleasedAt is when a target's tree could run its first instruction, by the target's clock; zero after a restart
	// of its worker.
	ReleasedAt time.Time `json:"released_at,omitzero"`
	// Alive is true while a released target's root runs. ExitSignal is the signal that killed it, or 0.
	Alive      bool `json:"alive,omitempty"`
	ExitSignal int  `json:"exit_signal,omitempty"`
	// ExitCode is the root's exit code, or nil if it still runs or the code is unknown. Only 0 counts as a normal end.
	ExitCode *int `json:"exit_code,omitempty"`
	// NeverRan is true on a target whose tree has not executed an instruction and never will. In a cold move: whose
	// program has not been reachable and never will be.
	NeverRan bool `json:"never_ran,omitempty"`
	// Filling is a target's fill progress, or nil once complete. The migration must not be confirmed before then.
	Filling *Filling `json:"filling,omitempty"`
	// Unchanged is true on a target whose tree has ended, if neither that tree nor another member of its set has changed
	// a file that outlasts it, or can still do so. False proves nothing.
	Unchanged bool `json:"unchanged,omitempty"`
	// Files says what a target has of the tree's files. It is "" until they are flushed, and if it has none of them.
	Files FilesState `json:"files,omitempty"`
	// Pause lists what this host has done while the tree was paused. It is empty after a restart of the worker.
	Pause []PauseStep `json:"pause,omitempty"`
}

// FilesState says whether a target's files are fit to start the program on.
type FilesState string

const (
	FilesFlushed    FilesState = "flushed"    // all that has arrived is on the disks
	FilesIncomplete FilesState = "incomplete" // the target has files, but some may be missing or damaged
	FilesMissing    FilesState = "missing"    // a whole volume is gone, and the host's own files may be in its place
)

// FilesOnDisk reports whether a target has all of the tree's files on its disks. A worker before format 10 says so only
// by no longer filling a released tree.
func (s SessionState) FilesOnDisk() bool {
	return s.Files == FilesFlushed || s.Files == "" && s.Role == migration.Target && s.Step == StepReleased && s.Filling == nil
}

// Filling is how much of a tree's private memory is in place, in bytes.
type Filling struct {
	Done uint64 `json:"done"`
	All  uint64 `json:"all"`
	// Unsynced is true until the tree's files have been flushed to disk.
	Unsynced bool `json:"unsynced,omitempty"`
}

// Progress is a source's view of its rounds.
type Progress struct {
	Tracker string `json:"tracker,omitempty"`
	// DirtyBits says that a Tracker called "softdirty" reads the bits itself, and is not CRIU's pre-dump.
	DirtyBits   bool   `json:"dirty_bits,omitempty"`
	Compression string `json:"compression,omitempty"`
	Round       int    `json:"round"` // from 1; 0 before the first
	PagesTotal  uint64 `json:"pages_total"`
	PagesSent   uint64 `json:"pages_sent"` // over all rounds
	PagesLeft   uint64 `json:"pages_left"` // of this round, an estimate
	// PagesKept counts the pages in the target's page cache at the start. PagesFound counts those of them that matched
	// and so were not sent.
	PagesKept     uint64        `json:"pages_kept,omitempty"`
	PagesFound    uint64        `json:"pages_found,omitempty"`
	WireBytes     uint64        `json:"wire_bytes"`
	Rate          float64       `json:"rate"`                // recent bytes a second on the wire
	DirtyRate     float64       `json:"dirty_rate"`          // pages a second
	BlackoutGuess time.Duration `json:"blackout_guess_ns"`   // if it cut over now
	Bandwidth     int64         `json:"bandwidth,omitempty"` // the migration's own limit, bytes a second; 0 is none
	Limit         int64         `json:"limit,omitempty"`     // effective limit, including the host's; 0 is none
	Throttle      int           `json:"throttle,omitempty"`  // current throttle, in percent of CPU time
	// Note explains to the user why the cut-over goes ahead although it will exceed the budget. It is "" otherwise.
	Note string `json:"note,omitempty"`
	// Stranded counts the TCP connections that had not finished opening or closing at the freeze, and do not move.
	Stranded int `json:"stranded,omitempty"`
	// Carried counts the TCP connections that drover has moved itself. CRIU has moved the others, which takes longer.
	Carried int `json:"carried_connections,omitempty"`
	// CarriedThreads and CarriedProcesses count those that drover has dumped itself. CRIU has dumped the others.
	CarriedThreads   int `json:"carried_threads,omitempty"`
	CarriedProcesses int `json:"carried_processes,omitempty"`
	// CRIUTasks counts the threads and processes that CRIU has dumped, and CRIUReason tells a person why. A keeper of an
	// earlier release reports neither.
	CRIUTasks  int    `json:"criu_tasks,omitempty"`
	CRIUReason string `json:"criu_reason,omitempty"`
	// Waits is the reason for copying on after rounds have stopped helping. It has no code otherwise.
	Waits    reason.Reason `json:"waits,omitzero"`
	TimeLeft time.Duration `json:"time_left_ns"`
	Rounds   []Round       `json:"rounds,omitempty"`
	Expected Expected      `json:"expected,omitzero"`  // the parts of BlackoutGuess
	Forecast *Forecast     `json:"forecast,omitempty"` // the result of a finished dry run
}

// Expected are the parts of a predicted blackout, before past moves have corrected them.
type Expected struct {
	Way  string        `json:"way"`     // how the memory is sent
	Own  time.Duration `json:"own_ns"`  // host time: freezing, dumping and restoring
	Link time.Duration `json:"link_ns"` // sending what is dirty
}

// PastMove holds the timing of an earlier move, which corrects a prediction.
type PastMove struct {
	Way  string        `json:"way"`
	Own  time.Duration `json:"own_ns"`  // predicted, as Expected.Own
	Took time.Duration `json:"took_ns"` // the actual time for that part
}

// Values of Forecast.Ends.
const (
	EndsWithin   = "within-budget"
	EndsOver     = "over-budget"
	EndsGivingUp = "gives-up"
)

// Forecast predicts a migration from two real rounds, assuming that tree and link keep behaving the same.
type Forecast struct {
	Ends      string        `json:"ends"`
	Blackout  time.Duration `json:"blackout_ns"`        // predicted when it cuts over or gives up
	Rounds    int           `json:"rounds"`             // in all
	Took      time.Duration `json:"took_ns"`            // up to the freeze
	WireBytes uint64        `json:"wire_bytes"`         // in all
	DirtyRate float64       `json:"dirty_rate"`         // pages a second
	Rate      float64       `json:"rate"`               // bytes a second on the wire
	Throttle  int           `json:"throttle,omitempty"` // the final throttle, in percent
	File      string        `json:"file,omitempty"`     // the file that breaks the budget, if any
}

// Round is the report of one finished round; Final marks the pass in the freeze.
type Round struct {
	N          int                `json:"n"`
	Final      bool               `json:"final,omitempty"`
	Track      engine.RoundReport `json:"track"`
	PagesSent  uint64             `json:"pages_sent"`
	PagesFound uint64             `json:"pages_found,omitempty"` // found in the target's page cache
	WireBytes  uint64             `json:"wire_bytes"`
	Took       time.Duration      `json:"took_ns"`
}

// Event is something that happened in a session.
type Event struct {
	Seq   uint64       `json:"seq"` // from 1; only dropped progress events leave gaps
	Time  time.Time    `json:"time"`
	Host  string       `json:"host"`
	State SessionState `json:"state"`
	Note  string       `json:"note,omitempty"` // for people
}

// Verdict words of the doctor.
const (
	Go         = "GO"
	GoWithFlag = "GO-WITH-FLAG" // informational: drover sets the flag itself
	NoGo       = "NO-GO"
)

// Grades refine a verdict. A reader that does not know a grade uses the verdict alone.
const (
	// Warning goes with GO. It is only for what harms nobody: no data is lost, outdated or exposed after it.
	Warning = "warning"
	// Unfinished goes with NO-GO: the doctor has not checked everything yet, and resumes when asked again.
	Unfinished = "unfinished"
)

// Finding is the result of one of the doctor's checks.
type Finding struct {
	Check   string `json:"check"` // "cpu", "files", "pids", …
	Host    string `json:"host"`
	Verdict string `json:"verdict"`
	Detail  string `json:"detail"`
	Flag    string `json:"flag,omitempty"` // with GO-WITH-FLAG
	Mend    string `json:"mend,omitempty"` // how to fix a NO-GO or a warning
	Grade   string `json:"grade,omitempty"`
	// InPoints is true if the finding blocks only moves and not restore points, for example because it is about programs
	// that restore points contain.
	InPoints bool `json:"in_points,omitempty"`
	// Resettable is true if the finding is about connections, and does not block a move that may reset them.
	Resettable bool `json:"resettable,omitempty"`
	// With names another workload. The source's finding does not block the move if that workload moves too. Either
	// host's does not block restore points that are taken together with that workload's.
	With string `json:"with,omitempty"`
	// Live is true if the finding applies only to live moves, although other findings of its check apply to cold moves
	// too.
	Live bool `json:"live,omitempty"`
	// Strands is true if the finding is about clients on other machines that would no longer reach the workload after a
	// move. Without the grade Warning, they lose it only if the source is drained.
	Strands bool `json:"strands,omitempty"`
	// Decision is set if an operator may overrule this refusal. It has the form KIND:THING, and names the one thing that
	// `drover update --accept` then records. See Decide.
	Decision string `json:"decision,omitempty"`
	// Code is set if a program has to tell this finding from the others of its check.
	Code errs.Code `json:"code,omitempty"`
	// Member is set if a finding of a set is not about the workload that was named. Detail then begins with that name.
	Member string `json:"member,omitempty"`
}

// Shown returns the verdict to display: "WARNING" for a finding with the grade Warning, and otherwise f.Verdict.
// GoWithFlag is shown as Go, because it asks nothing of a user.
func (f Finding) Shown() string {
	if f.Grade == Warning {
		return "WARNING"
	}
	if f.Verdict == GoWithFlag {
		return Go
	}
	return f.Verdict
}
