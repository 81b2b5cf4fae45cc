package record

import (
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/labels"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// State is the whole record. Map values are replaced, never modified in place, so a shallow copy of the maps is a
// consistent snapshot.
type State struct {
	Cluster    string                     `json:"cluster"`
	Index      uint64                     `json:"index"` // of the last command that changed something
	Members    map[string]Member          `json:"members"`
	Hosts      map[string]Host            `json:"hosts"`
	Workloads  map[string]Workload        `json:"workloads"`
	Migrations map[migration.ID]Migration `json:"migrations"`
	Plans      map[string]api.Plan        `json:"plans"`
	Tokens     map[string]Token           `json:"tokens"` // by hash; the token itself is not stored
	Operators  map[string]api.Operator    `json:"operators"`
	// the authority's keys, oldest first; empty before the first rotation
	Keys    []ClusterKey `json:"keys,omitempty"`
	Audit   []Entry      `json:"audit"`   // the newest maxAudit, oldest first
	Applied []string     `json:"applied"` // ids of the newest commands: one delivered twice acts once
	// Retired is the highest epoch of any removed workload. New workloads start above it, because hosts remember old
	// epochs and would reject a reused name as outdated.
	Retired migration.Epoch `json:"retired,omitempty"`
	// Groups holds the rules of each group that has any. The map is replaced, not changed.
	Groups    map[string]api.GroupRules `json:"groups,omitempty"`
	PlanLimit int                       `json:"plan_limit,omitempty"` // see api.PlanLimit
	// Format is the record's format; 0 means the first. The record contains nothing from a newer format.
	Format int `json:"format,omitempty"`
	// Drills are those that keptDrills keeps, oldest first.
	Drills []api.Drill `json:"drills,omitempty"`
	// Maintenances are the newest maxMaintenances, oldest first.
	Maintenances []api.Maintenance `json:"maintenances,omitempty"`
	// Operations are those that keptOperations keeps, oldest first. The list is replaced, not changed.
	Operations []Operation `json:"operations,omitempty"`
	// Rebuilt is nil unless the cluster has been rebuilt after it lost its majority.
	Rebuilt *Rebuilt `json:"rebuilt,omitempty"`
	// Mutes are by code. The map is replaced, not changed.
	Mutes map[string]Mute `json:"mutes,omitempty"`
	// Left are the files of removed workloads, oldest first. The list is replaced, not changed.
	Left []LeftFiles `json:"left,omitempty"`
	// RecoveryKey is the public key that encrypts backups of the record and the keys of restore points; "" if none is
	// set.
	RecoveryKey recoverykey.Public `json:"recovery_key,omitempty"`
	// RecoveryKeyApart says that an admin has shown the secret half to be kept outside the cluster's machines.
	RecoveryKeyApart bool `json:"recovery_key_apart,omitempty"`
	// Discards are the orders to drop restore points that are still to be carried out. The list is replaced, not changed.
	Discards []Discard `json:"discards,omitempty"`
	// Backups is nil unless an admin has scheduled them. It is replaced, not changed.
	Backups *api.BackupSchedule `json:"backups,omitempty"`
	// NoBackups says that an admin has ended the backups. Otherwise they have a default schedule while Backups is nil.
	NoBackups bool `json:"no_backups,omitempty"`
	// Unmanaged are the rules for services that are not workloads. Its lists are replaced, not changed.
	Unmanaged api.UnmanagedRules `json:"unmanaged,omitzero"`
	Routing   Routing            `json:"routing,omitzero"`

	index index
}

// Limits on the history that the record keeps.
const (
	maxAudit   = 1000
	maxApplied = 1000
	maxEnded   = 1000 // ended migrations; those under way are always kept
)

// Member is a coordinator.
type Member struct {
	Name    string    `json:"name"`
	Address string    `json:"address"`
	Joined  time.Time `json:"joined"`
	// in authorized_keys form; "" for the founder, or if an older release added it
	Key string `json:"key,omitempty"`
}

// Host is a machine that runs a worker.
type Host struct {
	Name     string    `json:"name"`
	Address  string    `json:"address"`
	Cordoned bool      `json:"cordoned,omitempty"`
	CordonAt time.Time `json:"cordon_at,omitzero"` // when it was cordoned; zero if it is not, or if an older release did it
	// total outgoing limit in bytes per second; 0 is unlimited
	Bandwidth int64     `json:"bandwidth,omitempty"`
	Joined    time.Time `json:"joined"`
	Key       string    `json:"key,omitempty"` // in authorized_keys form; only this key is ever certified for it

	Labels labels.Set `json:"labels,omitempty"`
	// CordonFor is set while the cordon is a maintenance's or a shutdown's.
	CordonFor CordonFor `json:"cordon_for,omitempty"`
	// Keep names the unmanaged services that may go down with it. The list is replaced, not changed.
	Keep []string `json:"keep,omitempty"`
	// Decisions say what becomes of its local state. The lists are sorted, and replaced, not changed.
	Decisions workerapi.LocalDecisions `json:"decisions,omitzero"`
	// Tunnel is the host's tunnel endpoint. It is zero until the cluster has a network and the host has reported.
	Tunnel routes.Member `json:"tunnel,omitzero"`
}

// Life is a workload's lifecycle state in the record.
type Life string

const (
	Starting Life = "starting" // its host was told to start it; whether it did is not known
	Started  Life = "started"
	Exited   Life = "exited"
	Lost     Life = "lost" // it went down with its host; since format 2
)

// Workload is a workload and who owns it.
type Workload struct {
	Name      string          `json:"name"`
	Spec      workload.Spec   `json:"spec"`
	Owner     string          `json:"owner"`
	Epoch     migration.Epoch `json:"epoch"`
	Migration migration.ID    `json:"migration,omitempty"` // the one under way
	Life      Life            `json:"life"`
	Created   time.Time       `json:"created"`
	Since     time.Time       `json:"since"` // its owner, epoch or life last changed then
	ExitCode  *int            `json:"exit_code,omitempty"`
	Signal    int             `json:"signal,omitempty"`
	ExitedAt  time.Time       `json:"exited_at,omitzero"`
	// Before is the state before a pending start order. It is nil once the order's outcome is known.
	Before *Tenure `json:"before,omitempty"`
	// First is the workload's first epoch. Anything older on a host belongs to an earlier workload with the same name.
	First      migration.Epoch `json:"first,omitempty"`
	Protection *api.Protection `json:"protection,omitempty"` // nil if no restore points are taken
	Recovery   *api.Recovery   `json:"recovery,omitempty"`   // the last one, nil if there was none
	// PointsKey encrypts its restore points. It is nil until the first point is ordered. The API never returns it.
	// From format 5 on, it also has the keys from before each rotation.
	PointsKey keyring.Secret `json:"points_key,omitempty"`
	Labels    labels.Set     `json:"labels,omitempty"`
	Group     string         `json:"group,omitempty"`
	// Rank is its place in the order of its set; see api.Workload.Rank.
	Rank int `json:"rank,omitempty"`
	// Lease is derived from the other fields; see leaseFor.
	Lease *lease.Lease `json:"lease,omitempty"`
	// Drained lists the hosts that it was drained from since its last other move, oldest first.
	Drained []string `json:"drained,omitempty"`
	// Output says which restore points its packets wait for, nil if they may pass without one.
	Output *HeldOutput `json:"output,omitempty"`
	// End is the owner's report of how the current tree ended, and Last of how the previous tree did. Both may be nil.
	End      *workload.End `json:"end,omitempty"`
	Last     *workload.End `json:"last,omitempty"`
	Restarts int           `json:"restarts,omitempty"`
	// FilesUnsure means that the files on the owner may be left over from an earlier time that the workload ran there, so
	// only a restore or a recovery may start it. It is set if a new owner was declared off before it confirmed the start,
	// or if a rebuild did not find the workload's newest tree.
	FilesUnsure bool `json:"files_unsure,omitempty"`
	// Line is the epoch at which the current tree's unbroken history began. Live migrations keep it. A recovery, a
	// restore, a start or a cold move at a new epoch resets it; see lineOf.
	Line migration.Epoch `json:"line,omitempty"`
	// Branch is when this record took the workload over, or declared it lost in a rebuild; zero if it never did. Another
	// cluster may still run the workload, and Branch distinguishes the off-site points of the two clusters.
	Branch time.Time `json:"branch,omitzero"`
	// Points says where its restore points are. It is nil if it has never had any.
	Points *Points `json:"points,omitempty"`
	// ByHand says that a takeover or a restored record has found it lost, so that only a person may recover it.
	ByHand bool `json:"by_hand,omitempty"`
	// ProtectionDue says that it is to get the protection of its compose project as soon as it runs.
	ProtectionDue bool `json:"protection_due,omitempty"`
}

// Ended reports whether the record considers the workload exited or lost.
func (w Workload) Ended() bool { return w.Life == Exited || w.Life == Lost }

// Tenure is the previous owner and state of an ended workload that is being started again. It is zero for a new
// workload.
type Tenure struct {
	Owner string `json:"owner,omitempty"`
	Life  Life   `json:"life,omitempty"`
	// Spec is the previous spec, if the start uses a different one.
	Spec *workload.Spec `json:"spec,omitempty"`
	// Recovery is the last one that had succeeded, if the workload is being recovered.
	Recovery *api.Recovery `json:"recovery,omitempty"`
}

// Migration is one migration as it is replicated.
type Migration struct {
	ID       migration.ID `json:"id"`
	Workload string       `json:"workload"`
	Source   string       `json:"source"`
	Target   string       `json:"target"`
	// boot ids at admission; a changed id proves that the host's trees are dead
	SourceBoot string          `json:"source_boot,omitempty"`
	TargetBoot string          `json:"target_boot,omitempty"`
	Epoch      migration.Epoch `json:"epoch"` // the workload's, at admission
	Phase      migration.Phase `json:"phase"`
	Reason     string          `json:"reason,omitempty"`
	Next       string          `json:"next,omitempty"`
	Code       string          `json:"code,omitempty"` // of Reason
	Note       string          `json:"note,omitempty"` // what it waits for, if it does
	NoteCode   string          `json:"note_code,omitempty"`
	NoteSince  time.Time       `json:"note_since,omitzero"`
	// ProbationOver is recorded before the source is told to end its tree.
	ProbationOver bool             `json:"probation_over,omitempty"`
	Passed        *api.Transition  `json:"passed,omitempty"`      // the entry that ended probation
	Resolutions   []api.Resolution `json:"resolutions,omitempty"` // decisions by people, each kind at most once
	// Crash says how the target's copy has died in probation, if the workload stays there all the same.
	Crash     reason.Reason         `json:"crash,omitzero"`
	Options   workerapi.MoveOptions `json:"options"`
	Plan      string                `json:"plan,omitempty"`
	By        string                `json:"by,omitempty"`
	Deadline  time.Time             `json:"deadline"`               // for the verdict
	Predicted time.Duration         `json:"predicted_ns,omitempty"` // the blackout, when the freeze was granted
	// its components, used to calibrate later predictions
	Expected    workerapi.Expected  `json:"expected,omitzero"`
	Blackout    time.Duration       `json:"blackout_ns,omitempty"`
	Transitions []api.Transition    `json:"transitions"`
	Findings    []workerapi.Finding `json:"findings,omitempty"`

	Copied api.Copied `json:"copied,omitzero"` // until the freeze
	Pause  api.Pause  `json:"pause,omitzero"`  // the longest steps of Blackout

	// Faults are what the target has found wrong with the workload at the end.
	Faults []reason.Reason `json:"faults,omitempty"`

	// Request is set if the workload may restart should its live move fail; see repeat.go. NotLive says that it has.
	Request *api.MigrateRequest `json:"request,omitempty"`
	NotLive bool                `json:"not_live,omitempty"`
	Repeat  api.Repeat          `json:"repeat,omitzero"`
	Repeats migration.ID        `json:"repeats,omitempty"`

	// With lists the migrations of the other members of the set, which share this one's verdict. While this migration
	// waits for them, Ballot holds its pending freeze or COMMIT step, and Proven its pending end of probation.
	With   []migration.ID  `json:"with,omitempty"`
	Ballot *Step           `json:"ballot,omitempty"`
	Proven *api.Transition `json:"proven,omitempty"`
}

// Host returns the host of that role.
func (m Migration) Host(r migration.Role) string {
	if r == migration.Source {
		return m.Source
	}
	return m.Target
}

// Boot returns the boot id that the host of that role had at admission, "" if it is not recorded.
func (m Migration) Boot(r migration.Role) string {
	if r == migration.Source {
		return m.SourceBoot
	}
	return m.TargetBoot
}

// Rebooted reports whether said, a host's reported boot id or "", proves that it has rebooted since admission.
func (m Migration) Rebooted(r migration.Role, said string) bool {
	admitted := m.Boot(r)
	return admitted != "" && said != "" && said != admitted
}

// Since returns when the migration entered its phase.
func (m Migration) Since() time.Time { return m.Transitions[len(m.Transitions)-1].Time }

// Entered returns when the migration entered phase p; the zero time if it never did.
func (m Migration) Entered(p migration.Phase) time.Time {
	for _, t := range m.Transitions {
		if t.Phase == p {
			return t.Time
		}
	}
	return time.Time{}
}

// Verdict returns the migration's verdict. Unlike Phase.Verdict, it distinguishes Reclaim from Abort after the
// rollback.
func (m Migration) Verdict() migration.Verdict {
	if m.Phase == migration.RolledBack && !m.Entered(migration.Reclaimed).IsZero() {
		return migration.Reclaim
	}
	return m.Phase.Verdict()
}

// Why returns why the verdict is Abort or Reclaim; it has no code if it is neither.
func (m Migration) Why() reason.Reason {
	why := reason.Reason{Code: m.Code, Text: m.Reason, Command: m.Next}
	switch m.Verdict() {
	case migration.Abort:
		why.Since = m.Entered(migration.Aborted)
	case migration.Reclaim:
		why.Since = m.Entered(migration.Reclaimed)
	default:
		return reason.Reason{}
	}
	switch {
	case why.Code != "":
	case slices.ContainsFunc(m.Resolutions, reclaimed):
		why.Code = reason.VouchedDead
	default:
		why.Code = reason.Uncoded
	}
	return why
}

// Crashed returns Crash, unless the migration was rolled back after all.
func (m Migration) Crashed() reason.Reason {
	if m.Verdict() != migration.Commit {
		return reason.Reason{}
	}
	return m.Crash
}

// waitsNoMore forgets what the migration waited for.
func (m *Migration) waitsNoMore() { m.Note, m.NoteCode, m.NoteSince = "", "", time.Time{} }

// Token is the stored part of a join token.
type Token struct {
	Hash    string    `json:"hash"`
	Role    string    `json:"role"`
	Expires time.Time `json:"expires"`
	UsedBy  string    `json:"used_by,omitempty"` // the name that joined with it
	UsedKey string    `json:"used_key,omitempty"`
}

// New returns an empty record.
func New() *State {
	s := &State{}
	s.fill()
	return s
}

// fill makes the maps that decoding left nil, and the index.
func (s *State) fill() {
	s.index = newIndex(s.Workloads)
	if s.Members == nil {
		s.Members = map[string]Member{}
	}
	if s.Hosts == nil {
		s.Hosts = map[string]Host{}
	}
	if s.Workloads == nil {
		s.Workloads = map[string]Workload{}
	}
	if s.Migrations == nil {
		s.Migrations = map[migration.ID]Migration{}
	}
	if s.Plans == nil {
		s.Plans = map[string]api.Plan{}
	}
	if s.Tokens == nil {
		s.Tokens = map[string]Token{}
	}
	if s.Operators == nil {
		s.Operators = map[string]api.Operator{}
	}
}

// Clone returns a view of the record that later commands do not change.
func (s *State) Clone() *State {
	c := *s
	c.Members = maps.Clone(s.Members)
	c.Hosts = maps.Clone(s.Hosts)
	c.Workloads = maps.Clone(s.Workloads)
	c.Migrations = maps.Clone(s.Migrations)
	c.Plans = maps.Clone(s.Plans)
	c.Tokens = maps.Clone(s.Tokens)
	c.Operators = maps.Clone(s.Operators)
	c.Keys = slices.Clone(s.Keys)
	c.index, c.Audit, c.Applied = s.index.clone(), slices.Clip(s.Audit), slices.Clip(s.Applied)
	return &c
}
