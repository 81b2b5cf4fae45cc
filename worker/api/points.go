package api

import (
	"cmp"
	"strings"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
)

// Protection tells a host to take restore points of a local workload and send them to other hosts.
type Protection struct {
	Epoch migration.Epoch `json:"epoch"`
	// Every is the interval between restore points.
	Every time.Duration  `json:"every_ns"`
	Keep  retention.Rule `json:"keep,omitempty"`
	// To are the hosts that keep the points. Each gets every point.
	To []PointHost `json:"to"`
	// Key encrypts the points on the disks of the hosts that keep them; without one they are plain.
	Key keyring.Secret `json:"key,omitempty"`
	// Offsite is where the hosts in To copy points.
	Offsite *Offsite `json:"offsite,omitempty"`
	// Wrapped holds the point keys, encrypted for RecoveryKey. It is stored with each point, so that the secret half of
	// the recovery key can decrypt the point without a coordinator.
	Wrapped     recoverykey.Wrapped `json:"wrapped,omitempty"`
	RecoveryKey recoverykey.Public  `json:"recovery_key,omitempty"`
	// Wraps changes when the content of Wrapped does. A point is then taken at once, so that the stored copy of Wrapped
	// is current.
	Wraps string `json:"wraps,omitempty"`
	// With lists other local workloads whose restore points are always taken together with this one's, at the same
	// instant.
	With []string `json:"with,omitempty"`
	// Hold, if not 0, delays the workload's packets until all hosts in To have a point that covers them. It is the
	// order's number; a later order with other hosts has a higher one.
	Hold uint64 `json:"hold,omitempty"`
	// Order is the number that the record gave to this choice of the hosts in To; a later choice has a higher number.
	// Line is the epoch at which the tree's unbroken history began: only migrations have raised the epoch since. Each
	// point carries both.
	Order uint64          `json:"order,omitempty"`
	Line  migration.Epoch `json:"line,omitempty"`
	// Branch is when this cluster took the workload over from a lost record, or zero. Each point carries it, so that the
	// points of two clusters at one off-site target are told apart.
	Branch time.Time `json:"branch,omitzero"`
}

// PointHost is a host that keeps points, with the source's permission to send them there.
type PointHost struct {
	Peer
	Permit string `json:"permit"` // pki.Transfer with the direction pki.Points, authorized_keys form
}

// PointsMove says where a host is to send the restore points that it keeps of a workload.
type PointsMove struct {
	Epoch migration.Epoch `json:"epoch"` // no point is newer
	To    PointHost       `json:"to"`    // its permit has the direction pki.MovedPoints
	// Key is the key of the workload's points, or nil. A host that has been restarted needs it to complete its newest
	// point.
	Key *keyring.Secret `json:"key,omitempty"`
	// Copy leaves the points on this host too.
	Copy bool `json:"copy,omitempty"`
	// Only, with Copy, is the instant of the one point to send. Zero sends all.
	Only time.Time `json:"only,omitzero"`
}

// Point is a restore point that a host keeps: a workload's memory, processes and files as they were at one instant.
type Point struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`  // the workload's at that instant
	Source   string          `json:"source"` // the host that it ran on
	Time     time.Time       `json:"time"`   // the instant, by the source's clock
	Bytes    int64           `json:"bytes"`  // on the disk of the host that keeps it
	Dir      string          `json:"dir"`    // the directory to pass to Worker.Restore
	// With lists the workloads that have a point of the same instant. If Apart is set, they should have one but may
	// not.
	With  []string `json:"with,omitempty"`
	Apart bool     `json:"apart,omitempty"`
	// Hold is the Protection.Hold that the point was taken under, 0 if it has no connections.
	Hold uint64 `json:"hold,omitempty"`
	// Resume, given to Worker.Restore in place of Dir, restores the connections too. Only a host's newest point has it.
	Resume string `json:"resume,omitempty"`
	// Number orders the points of one epoch. It is 0 in the points of old releases.
	Number uint64 `json:"number,omitempty"`
	// Sealed says that the point's names, sizes, attributes and holes are authenticated, and that stale or swapped blocks
	// are noticed. Otherwise only the content of each block is, and that only if the point is encrypted.
	Sealed bool `json:"sealed,omitempty"`
	// Verified is when the last complete verification of this copy began, by the storing host's clock.
	Verified time.Time `json:"verified,omitzero"`
	// Reading is how far a verification of this copy has come, in per cent; 0 if none is under way.
	Reading int `json:"reading,omitempty"`
	// Damage says why this copy cannot be restored. If even its description is unreadable, Epoch and Time may be zero.
	Damage string `json:"damage,omitempty"`
	// Order and Line are those of the Protection that the point was taken under, or 0.
	Order uint64          `json:"order,omitempty"`
	Line  migration.Epoch `json:"line,omitempty"`
	// Branch is the Protection.Branch under which the point was taken.
	Branch time.Time `json:"branch,omitzero"`
	// KeyID names the key that encrypts it. It is "" if the point is plain, or of an old release.
	KeyID string `json:"key_id,omitempty"`
	// Started is when the tree was started. It tells the trees of an epoch apart, and a live move keeps it. It is zero in
	// the points of old releases.
	Started time.Time `json:"started,omitzero"`
	// Until is set in the last point of an earlier tree or epoch. The point is kept at least until this time.
	Until time.Time `json:"until,omitzero"`
	// Contents is zero for a point that release 0.2.0 has taken or stored.
	Contents Contents `json:"contents,omitzero"`
	// Trial is set only in the answer of Calls.Points.
	Trial TrialState `json:"trial,omitempty"`
}

// Contents says whether a restore point needs anything of the host that restores it.
type Contents struct {
	// Whole is true if the point contains the tree's programs and libraries, or its container image, and its unit.
	Whole bool `json:"whole,omitempty"`
	// Lacks says what the point does not contain, and why. It is "" if Whole is true.
	Lacks string `json:"lacks,omitempty"`
	// FilesOnly says why the point has no processes, or is "". A recovery then starts the workload on the point's files.
	FilesOnly string `json:"files_only,omitempty"`
	// Memory is how many bytes of memory the tree takes once it is restored, or 0 if that is not known.
	Memory int64 `json:"memory,omitempty"`
	// Shape is "" if it is not known.
	Shape Shape `json:"shape,omitempty"`
}

// KeptPoints summarises a host's restore points of one workload.
type KeptPoints struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`           // of the newest
	Newest   time.Time       `json:"newest"`          // time of the newest point, preferring points without Apart
	Apart    bool            `json:"apart,omitempty"` // Point.Apart of the newest point
	Count    int             `json:"count"`
	Bytes    int64           `json:"bytes"`
	// Number, Verified and Damage are copied from the newest Point.
	Number   uint64    `json:"number,omitempty"`
	Verified time.Time `json:"verified,omitzero"`
	Damage   string    `json:"damage,omitempty"`
	// Damaged counts the points that cannot be restored. Count includes them.
	Damaged int `json:"damaged,omitempty"`
	// Overdue says that a point has not been read within the host's verification period.
	Overdue bool `json:"overdue,omitempty"`
	// Unread says why the last verification failed without showing whether the point is damaged. Overdue is then set too.
	Unread string `json:"unread,omitempty"`
	// NeedsKey says that the host cannot verify a point until Calls.VerifyPoints brings its key.
	NeedsKey bool      `json:"needs_key,omitempty"`
	Order    uint64    `json:"order,omitempty"`  // of the newest
	Until    time.Time `json:"until,omitzero"`   // the latest Point.Until among the points
	KeyID    string    `json:"key_id,omitempty"` // of the newest
	// Evicted is zero if no point was removed for lack of space. Offsite is zero if there is no off-site target.
	Evicted Evicted       `json:"evicted,omitzero"`
	Offsite OffsiteStatus `json:"offsite,omitzero"`
	// Started and Branch are copied from the newest Point.
	Started time.Time `json:"started,omitzero"`
	Branch  time.Time `json:"branch,omitzero"`
	// Trial is that of the newest Point.
	Trial Trial `json:"trial,omitzero"`
}

// Evicted counts the points that a host has removed for lack of space, though their rule would keep them.
type Evicted struct {
	Count int       `json:"count"` // restarts after a day without evictions
	Last  time.Time `json:"last"`  // when the last one was removed
}

// Compare orders points by epoch and then by number, because clocks differ and can be set back. The time decides only
// for a point without a number.
func (p Point) Compare(q Point) int {
	if p.Number == 0 || q.Number == 0 {
		p.Number = q.Number
	}
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Number, q.Number), p.Time.Compare(q.Time))
}

// Compare orders summaries by their newest points, like Point.Compare.
func (k KeptPoints) Compare(l KeptPoints) int {
	return Point{Epoch: k.Epoch, Number: k.Number, Time: k.Newest}.Compare(Point{Epoch: l.Epoch, Number: l.Number, Time: l.Newest})
}

// Damaged returns the error of a restore that has met damage in its point. Another host's copy may be intact.
func Damaged(what string) error {
	firstLine, _, _ := strings.Cut(what, "\n")
	return errs.New(errs.Failed, "this copy of the restore point is damaged: %s", what).
		WithCause(errs.PointDamaged, firstLine).WithNext("see which copies are intact: drover list points")
}

// DamageIn returns what a Damaged error says, even one from another host, and "" for other errors.
func DamageIn(err error) string { return errs.About(err, errs.PointDamaged) }

// Address is a workload's address and link, as in its spec.
type Address struct {
	Address string `json:"address"`
	Link    string `json:"link,omitempty"`
	Network string `json:"network,omitempty"`
}
