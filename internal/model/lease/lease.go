// Package lease defines what hosts and coordinators share about leases: the messages, the timing, and how a host
// applies an answer. It is pure, and the simulator runs it.
//
// A host counts a lease from before it sent the request, and the leader from after it received it. So the lease ends on
// the host first, however long a message takes. coordinator/recovery is the leader's side, worker/leases the host's.
// promise.go has the renewals by other hosts, for when no leader answers.
package lease

import (
	"maps"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Bounds and default of a lease's length.
const (
	Min     = 2 * time.Second
	Default = 15 * time.Second
	Max     = 5 * time.Minute
)

// FreezeWithin is how long a host has to freeze a tree whose lease has ended.
const FreezeWithin = 250 * time.Millisecond

// Check validates a lease's length.
func Check(length time.Duration) error {
	if length < Min || length > Max {
		return errs.New(errs.Invalid, "a lease of %s is not possible: it can last 2s to 5m", length)
	}
	return nil
}

// RenewEvery returns how often a host renews a lease of that length.
func RenewEvery(length time.Duration) time.Duration { return min(length/8, 2*time.Second) }

// Lease is the permission to run a workload at one epoch, as the record has it.
type Lease struct {
	ID    uint64          `json:"id"` // unique among all leases that the workload has had
	Epoch migration.Epoch `json:"epoch"`
	For   time.Duration   `json:"for_ns"`
	// Confirmed is set once the host enforces the lease. Only then does its expiry prove that the tree has stopped.
	Confirmed bool `json:"confirmed,omitempty"`
	// Watchdog is the timeout of the host's watchdog, 0 if it uses none.
	Watchdog time.Duration `json:"watchdog_ns,omitempty"`
	// Guarantors is nil if only a leader renews the lease. The lease gets a new ID whenever its hosts change.
	Guarantors *Guarantors `json:"guarantors,omitempty"`
}

// Wait returns how long after the last grant the tree has surely stopped. It allows for two clocks whose rates differ
// by 2 %. The watchdog's timeout counts twice, because some, such as Intel's iTCO, reset only at the second expiry.
func (l Lease) Wait() time.Duration {
	stopped := l.For + FreezeWithin + 2*l.Watchdog
	return stopped + stopped/50
}

// Outwaited returns the guarantors whose last promise has surely ended, and how long it takes until all have. idle has the
// result of Ledger.Revoke for each host that has revoked the lease.
func (l Lease) Outwaited(idle map[string]time.Duration) (hosts []string, left time.Duration) {
	for _, host := range slices.Sorted(maps.Keys(idle)) {
		if idle[host] >= l.Wait() {
			hosts = append(hosts, host)
		}
		left = max(left, l.Wait()-idle[host])
	}
	return hosts, left
}

// Request asks for the leases of a host's trees.
type Request struct {
	Claims   []Claim       `json:"claims"`
	Watchdog time.Duration `json:"watchdog_ns,omitempty"` // as in Lease
}

// Claim asks for the lease of one tree.
type Claim struct {
	Workload string          `json:"workload"`
	Epoch    migration.Epoch `json:"epoch"`             // the tree's
	Holds    uint64          `json:"holds,omitempty"`   // the ID of the lease that the host enforces
	Trouble  string          `json:"trouble,omitempty"` // why the host cannot enforce it
}

// Reply answers the claims, by workload. A claim without an answer is denied.
type Reply map[string]Answer

// Answer grants a lease, or releases the tree from it. The zero Answer does neither: the lease runs out.
type Answer struct {
	ID       uint64        `json:"id,omitempty"`
	For      time.Duration `json:"for_ns,omitempty"`
	Released bool          `json:"released,omitempty"` // the record has no lease any more, and the tree is this host's
	Fallback *Fallback     `json:"fallback,omitempty"` // nil if the lease has no guarantors
}

// Held is a host's view of a lease. The zero Held means no lease.
type Held struct {
	ID    uint64          `json:"id"`
	Epoch migration.Epoch `json:"epoch"`
	For   time.Duration   `json:"for_ns"`
	Until time.Duration   `json:"until_ns"` // by CLOCK_BOOTTIME, which goes on while the machine is suspended
	// Fallback is that of the last answer. A denial has none, so the lease then runs out.
	Fallback *Fallback `json:"fallback,omitempty"`
}

// After returns the host's lease after the answer to a claim. sent is the host's clock before it sent the claim.
func (h Held) After(c Claim, a Answer, sent time.Duration) Held {
	switch {
	case a.Released:
		return Held{}
	case a.ID == 0:
		h.Fallback = nil
		return h
	}
	return Held{ID: a.ID, Epoch: c.Epoch, For: a.For, Until: sent + a.For, Fallback: a.Fallback}
}

// Obsolete says whether a host may drop a lease without asking. st is its status of the workload, zero if it has none.
// The lease outlives the tree if the host may start another one.
func (h Held) Obsolete(st workload.Status) bool {
	ended := st.State == workload.Exited && !st.Spec.Traits().Restarts && !st.Restartable
	return st.Name == "" || st.Epoch > h.Epoch || st.State == workload.Fenced || ended
}
