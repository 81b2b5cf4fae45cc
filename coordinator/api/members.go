package api

import (
	"time"

	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// ClusterStatus describes the coordinators and the cluster's keys.
type ClusterStatus struct {
	Name         string             `json:"name"`
	Leader       string             `json:"leader"` // "" if there is none
	Term         uint64             `json:"term"`
	Index        uint64             `json:"index"` // last applied
	Coordinators []CoordinatorState `json:"coordinators"`
	Format       int                `json:"format,omitempty"` // of the record, see internal/protocol
	// the authority's keys, oldest first; empty before the first rotation
	Keys []ClusterKey `json:"keys,omitempty"`
	// UnderWay lists the unfinished migrations that the answering coordinator knows. It is set only without a leader,
	// when no other call can report them.
	UnderWay []UnderWay `json:"under_way,omitempty"`
	// Reasons lists what blocks decisions, new features or a key rotation.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	// PlanLimit is how many moves may copy or cut over before plans wait; 0 is no limit.
	PlanLimit int `json:"plan_limit,omitempty"`
	// RecoveryKey is the public half of the cluster's recovery key. Backups is nil without a schedule. Only the leader
	// sets them.
	RecoveryKey recoverykey.Public `json:"recovery_key,omitempty"`
	Backups     *Backups           `json:"backups,omitempty"`
}

// Steps of a key rotation.
const (
	KeyBegin  = "begin"  // create a new key, give it to all coordinators and trust both; the old one signs
	KeySwitch = "switch" // sign with the new key and renew all certificates now; both are trusted
	KeyRetire = "retire" // stop trusting the old key
	KeyCancel = "cancel" // before the switch: stop trusting the new key
)

// ClusterKey is a public key of the cluster's authority.
type ClusterKey struct {
	Key         string    `json:"key"`         // authorized_keys form, as in client.yaml
	Fingerprint string    `json:"fingerprint"` // "SHA256:…"
	Signs       bool      `json:"signs,omitempty"`
	Since       time.Time `json:"since"`
	// Waiting lists the members that switching to or retiring this key would lock out.
	Waiting []string `json:"waiting,omitempty"`
}

// UnderWay is a migration that waits for a leader.
type UnderWay struct {
	Migration migration.ID    `json:"migration"`
	Workload  string          `json:"workload"`
	Source    string          `json:"source"`
	Target    string          `json:"target"`
	Phase     migration.Phase `json:"phase"`
	Since     time.Time       `json:"since"`
}

// CoordinatorState is one member.
type CoordinatorState struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Leader  bool   `json:"leader,omitempty"`
	Healthy bool   `json:"healthy"`
	// CertificateUntil is when its current certificates expire, or zero if unknown.
	CertificateUntil time.Time `json:"certificate_until,omitzero"`
	// Trusts, Holds and SignedBy are fingerprints: the authorities that it trusts, those whose private keys it has, and
	// the one that signed its certificates.
	Trusts   []string `json:"trusts,omitempty"`
	Holds    []string `json:"holds,omitempty"`
	SignedBy string   `json:"signed_by,omitempty"`
	// Reads is the newest format of the record that it reads; 0 is that of the first release.
	Reads int `json:"reads,omitempty"`
	// Boot is its machine's boot id. Rebooting a host with the same id also takes this coordinator down.
	Boot string `json:"boot,omitempty"`
	// Witness says that it votes, but never leads.
	Witness bool `json:"witness,omitempty"`
	// Joining says that it has no vote yet.
	Joining bool `json:"joining,omitempty"`
	// LogTerm and LogIndex are those of the last entry in its log.
	LogTerm  uint64 `json:"log_term,omitempty"`
	LogIndex uint64 `json:"log_index,omitempty"`
	// FullDisk is its state directory if the disk of that is full, and otherwise "".
	FullDisk string `json:"full_disk,omitempty"`
	// Reasons say what is wrong with it.
	Reasons []reason.Reason `json:"reasons,omitempty"`
}

// Token lets one machine join once.
type Token struct {
	Token   string    `json:"token"`
	Role    string    `json:"role"` // "worker" or "coordinator"
	Expires time.Time `json:"expires"`
}

// Operator is a person who may use the cluster.
type Operator struct {
	Name string `json:"name"`
	Key  string `json:"key"`  // authorized_keys form
	Role string `json:"role"` // "viewer", "mover", "operator", "admin"
	// Logs lets a viewer or a mover read the output of services, as operators and admins always may.
	Logs bool `json:"logs,omitempty"`
}

// Heartbeat is the report that a worker sends about once a second.
type Heartbeat struct {
	Facts     workerapi.HostFacts      `json:"facts"`
	Workloads []workload.Status        `json:"workloads"`
	Sessions  []workerapi.SessionState `json:"sessions"`
}

// HeartbeatReply tells a worker what the record expects of it.
type HeartbeatReply struct {
	Epochs map[string]migration.Epoch `json:"epochs"` // by workload that this host owns
	// Bandwidth limits what the host's sources send together, in bytes a second; 0 is no limit.
	Bandwidth int64 `json:"bandwidth,omitempty"`
	// Authorities lists the keys to trust, and Signing is the one that signs, in authorized_keys form. Both are empty
	// before the first key rotation.
	Authorities []string `json:"authorities,omitempty"`
	Signing     string   `json:"signing,omitempty"`
	// Forget lists workloads whose page cache the host can drop, because they were removed or already run there.
	Forget []string `json:"forget,omitempty"`
	// Outdated lists workloads that the host reports as running but that another host now owns, with their current
	// epochs.
	Outdated map[string]migration.Epoch `json:"outdated,omitempty"`
	// Leases are the workloads whose leases the host is to ask for.
	Leases []string `json:"leases,omitempty"`
	// Succeeded has the epochs of the workloads of which the host stores only points of earlier epochs. It is to renew no
	// lease of those.
	Succeeded map[string]migration.Epoch `json:"succeeded,omitempty"`
	// Level is the cluster's; see package protocol. A leader of protocol.Previous leaves it out.
	Level int `json:"level,omitempty"`
	// Pulses tells a worker to send pulses from now on.
	Pulses bool `json:"pulses,omitempty"`
	// Coordinators are the coordinators' addresses. They are left out if the host has them already.
	Coordinators []string `json:"coordinators,omitempty"`
	// Routes holds the changes to the cluster's networks that the host does not have yet, or is nil.
	Routes *routes.Update `json:"routes,omitempty"`
	// Cordoned tells a host that it takes no new connections for workloads that are elsewhere.
	Cordoned bool `json:"cordoned,omitempty"`
}

// VerdictReply is a migration's recorded state.
type VerdictReply struct {
	Phase   migration.Phase   `json:"phase"`
	Verdict migration.Verdict `json:"verdict"`
	Epoch   migration.Epoch   `json:"epoch"` // the workload's epoch now
	Owner   string            `json:"owner"`
}

// RenewReply holds a member's new certificates, in the authorized_keys form.
type RenewReply struct {
	HostCert string `json:"host_cert"`
	UserCert string `json:"user_cert"`
}

// JoinRequest asks to become a member.
type JoinRequest struct {
	Token   string `json:"token"`
	Name    string `json:"name"`
	Role    string `json:"role"`
	Address string `json:"address"` // host:port at which the others reach it
	Key     string `json:"key"`     // its public key, authorized_keys form
	// Reads is the newest format of the record that the machine reads; 0 is that of the first release.
	Reads int `json:"reads,omitempty"`
}

// JoinReply holds a new member's credentials and the coordinators' addresses.
type JoinReply struct {
	Cluster      string   `json:"cluster"`
	Authority    string   `json:"authority"`               // the cluster's CA, authorized_keys form; two lines while it changes
	HostCert     string   `json:"host_cert"`               // authorized_keys form
	UserCert     string   `json:"user_cert"`               // authorized_keys form
	Coordinators []string `json:"coordinators"`            // host:port
	AuthorityKey string   `json:"authority_key,omitempty"` // coordinators only: the CA's private key, OpenSSH PEM
	NextKey      string   `json:"next_key,omitempty"`      // coordinators only: the new key during a rotation
}

// LeaderTooOld returns an error that names the leader if this release cannot work with it.
func (s ClusterStatus) LeaderTooOld() error {
	for _, c := range s.Coordinators {
		if c.Name == s.Leader && c.Healthy && c.Reads < protocol.Previous {
			return errs.WrapAs(errs.Refused, protocol.TooOld("coordinator "+c.Name, c.Reads), "use the cluster")
		}
	}
	return nil
}
