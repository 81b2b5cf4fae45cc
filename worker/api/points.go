package api

import (
	"cmp"
	"time"

	"drover/internal/atrest"
	"drover/internal/migration"
	"drover/internal/recoverykey"
	"drover/internal/retention"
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
	Key atrest.Secret `json:"key,omitempty" since:"2"`
	// Wrapped is stored with each point, so that the secret half of RecoveryKey opens it without a coordinator.
	Wrapped     recoverykey.Wrapped `json:"wrapped,omitempty" since:"5"`
	RecoveryKey recoverykey.Public  `json:"recovery_key,omitempty" since:"5"`
	// With lists other local workloads whose restore points are always taken together with this one's, at the same
	// instant.
	With []string `json:"with,omitempty" since:"2,needed"`
	// Hold, if not 0, delays the workload's packets until all hosts in To have a point that covers them. It is the
	// order's number; a later order with other hosts has a higher one.
	Hold uint64 `json:"hold,omitempty" since:"3,needed"`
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
	With  []string `json:"with,omitempty" since:"2"`
	Apart bool     `json:"apart,omitempty" since:"2"`
	// Hold is the Protection.Hold that the point was taken under, 0 if it has no connections.
	Hold uint64 `json:"hold,omitempty" since:"3"`
	// Resume, given to Worker.Restore in place of Dir, restores the connections too. Only a host's newest point has it.
	Resume string `json:"resume,omitempty" since:"3"`
}

// KeptPoints summarises a host's restore points of one workload.
type KeptPoints struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`                     // of the newest
	Newest   time.Time       `json:"newest"`                    // that is not Apart, if there is one
	Apart    bool            `json:"apart,omitempty" since:"2"` // as Point says of the newest
	Count    int             `json:"count"`
	Bytes    int64           `json:"bytes"`
}

// Compare orders points by epoch and then by time, because an earlier owner's clock may be ahead.
func (p Point) Compare(q Point) int {
	return cmp.Or(cmp.Compare(p.Epoch, q.Epoch), p.Time.Compare(q.Time))
}

// Compare orders summaries by their newest points, like Point.Compare.
func (k KeptPoints) Compare(l KeptPoints) int {
	return cmp.Or(cmp.Compare(k.Epoch, l.Epoch), k.Newest.Compare(l.Newest))
}

// Address is a workload's address and link, as in its spec.
type Address struct {
	Address string `json:"address"`
	Link    string `json:"link,omitempty"`
}
