package client

import (
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/labels"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

// These aliases name the internal types in the API's requests and replies, which another module cannot import.

type (
	// MigrationID names a migration.
	MigrationID = migration.ID
	// Epoch grows with each change of a workload's owner.
	Epoch = migration.Epoch
	// Phase is how far a migration has come.
	Phase = migration.Phase
	// Verdict says which host owns a workload after a migration.
	Verdict = migration.Verdict
	// Policy says what a move does if it cannot keep its budget.
	Policy = migration.Policy
	// FinalState is the state in which a tree is left: "running", "stopped" or "dead".
	FinalState = migration.FinalState
	// Mode chooses between a live and a cold move.
	Mode = migration.Mode
	// Role is a host's part in a migration.
	Role = migration.Role
	// RecoveryKey is the public half of a recovery key.
	RecoveryKey = recoverykey.Public
	// WrappedKey is the key of restore points, encrypted for a recovery key.
	WrappedKey = recoverykey.Wrapped
	// PointKeys are the keys of a workload's restore points.
	PointKeys = keyring.Secret
	// Spec describes a workload.
	Spec = workload.Spec
	// WorkloadKind is "run" or "adopt".
	WorkloadKind = workload.Kind
	// WorkloadState is a workload's state on its host, such as "running".
	WorkloadState = workload.State
	// Status is a host's report on a workload.
	Status = workload.Status
	// End says how a workload's tree has ended.
	End = workload.End
	// ComposeProject is a host's report on the project of a container.
	ComposeProject = workload.Project
	// EndCause is why it has, such as "crashed".
	EndCause = workload.Cause
	// RestartPolicy is "", "on-failure" or "always".
	RestartPolicy = workload.Restart
	// Fallback says what a drain does with a workload that cannot move live.
	Fallback = workload.Fallback
	// Port is a published port of a workload.
	Port = workload.Port
	// ClosedPort is a port that drover keeps closed to the clients that a workload's former host has kept out.
	ClosedPort = workload.ClosedPort
	// Network is a cluster network.
	Network = routes.Network
	// Announce says how the network outside learns where an address is.
	Announce = routes.Announce
	// Encryption says whether the networks are encrypted.
	Encryption = routes.Encryption
	// TunnelKey is a host's public key in the tunnel.
	TunnelKey = routes.Key
	// Passing is transit traffic: the connections that a host forwards for a workload on another host.
	Passing = routes.Transit
	// Connection is a TCP connection as its workload sees it.
	Connection = routes.Connection
	// TunnelReport is what a host says of its part in the networks.
	TunnelReport = routes.Report
	// TunnelEnd is a host's number and its address in the tunnel.
	TunnelEnd = routes.Member
	// Unclaimed is an address that the provider does not route to its owner yet.
	Unclaimed = routes.Unclaimed
	// RoutesVersion names the routes that a host has.
	RoutesVersion = routes.Version
	// Resolved is what a workload's first host has looked up for it.
	Resolved = workload.Resolved
	// Image holds the defaults of an OCI image.
	Image = workload.Image
	// Pod describes the pod of a container that drover-kube moves.
	Pod = workload.Pod
	// PodCopy is a volume of a pod whose files are copied.
	PodCopy = workload.PodCopy
	// Probes are the kubelet's calls to such a container.
	Probes = workload.Probes
	// Volume is a directory of a workload's data.
	Volume = workload.Volume
	// Limits bounds a workload's resources.
	Limits = workload.Limits
	// Find says which running tree to adopt.
	Find = workload.Find
	// DirOwner says whether a tree sees the "host" directory or its "own".
	DirOwner = workload.Whose
	// PointsStatus is a host's report on a workload's restore points.
	PointsStatus = workload.Points
	// PointFailures says how many points in a row a host has not stored.
	PointFailures = workload.Failures
	// RetentionRule says which restore points are kept.
	RetentionRule = retention.Rule
	// RetentionPart is one part of a RetentionRule.
	RetentionPart = retention.Part
	// Lease lets a host run a workload that has automatic failover.
	Lease = lease.Lease
	// Guarantors are the hosts that renew a lease while no coordinator does.
	Guarantors = lease.Guarantors
	// Labels are the labels of a host or a workload.
	Labels = labels.Set
	// Reason says why something is wrong or waits.
	Reason = reason.Reason
)

// The phases in which a migration ends.
const (
	Done       = migration.Done
	RolledBack = migration.RolledBack
)

// The policies of a move.
const (
	Gentle   = migration.Gentle
	Fast     = migration.Fast
	MustMove = migration.MustMove
)
