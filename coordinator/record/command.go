package record

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/protocol"
)

// Type names a command. Never remove or change a name, because existing logs contain it.
type Type string

const (
	TypeFound           Type = "found"
	TypeMemberJoin      Type = "member-join"
	TypeMemberRemove    Type = "member-remove"
	TypeMemberAddress   Type = "member-address"
	TypeHostJoin        Type = "host-join"
	TypeHostAddress     Type = "host-address"
	TypeHostCordon      Type = "host-cordon"
	TypeHostRemove      Type = "host-remove"
	TypeHostBandwidth   Type = "host-bandwidth"
	TypeTokenNew        Type = "token-new"
	TypeOperatorSet     Type = "operator-set"
	TypeKeyAdd          Type = "key-add"
	TypeKeySwitch       Type = "key-switch"
	TypeKeyRetire       Type = "key-retire"
	TypeWorkloadAdd     Type = "workload-add"
	TypeWorkloadRaise   Type = "workload-raise"
	TypeWorkloadStarted Type = "workload-started"
	TypeWorkloadExited  Type = "workload-exited"
	TypeWorkloadRemove  Type = "workload-remove"
	TypeAdmit           Type = "admit"
	TypeStep            Type = "step"
	TypeBandwidth       Type = "bandwidth"
	TypeNote            Type = "note"
	TypeNoRepeat        Type = "no-repeat"
	TypeResolve         Type = "resolve"
	TypePlanPut         Type = "plan-put"
	TypePlanItems       Type = "plan-items"
	TypePlanState       Type = "plan-state"
	TypePlanRemove      Type = "plan-remove"
	TypeFormat          Type = "format"
	TypeWorkloadReturn  Type = "workload-return"
	TypeWorkloadProtect Type = "workload-protect"
	TypeWorkloadRecover Type = "workload-recover"
	TypeDrillPut        Type = "drill-put"
	TypePointsKey       Type = "points-key"
	TypeOutputHold      Type = "output-hold"
	TypeGroupSet        Type = "group-set"
	TypePlanLimit       Type = "plan-limit"
	TypeMuteSet         Type = "mute-set"
	TypeMuteEnd         Type = "mute-end"
	TypeLeaseConfirm    Type = "lease-confirm"
	TypeLeaseReissue    Type = "lease-reissue"
	TypeLabel           Type = "label"
	TypeHostShutdown    Type = "host-shutdown"
	TypeMaintenancePut  Type = "maintenance-put"
	TypeMaintenanceStep Type = "maintenance-step"

	TypeWorkloadRestarted Type = "workload-restarted"
	TypeWorkloadUpdate    Type = "workload-update"
	TypeWorkloadExec      Type = "workload-exec"
	TypeWorkloadCopy      Type = "workload-copy"

	TypePointsOrder   Type = "points-order"
	TypePointsNote    Type = "points-note"
	TypePointsDiscard Type = "points-discard"

	TypeRecoveryKey      Type = "recovery-key"
	TypePointsKeysRotate Type = "points-keys-rotate"
	TypePointsKeysLearn  Type = "points-keys-learn"
	TypeWorkloadTakeOver Type = "workload-take-over"
	TypeBackupsSet       Type = "backups-set"

	TypeUnmanagedSet Type = "unmanaged-set"
	TypeHostDecide   Type = "host-decide"

	TypeNetworkAdd    Type = "network-add"
	TypeNetworkRemove Type = "network-remove"
	TypeHostTunnel    Type = "host-tunnel"

	TypeTunnelEncrypt    Type = "tunnel-encrypt"
	TypeTunnelKeysRotate Type = "tunnel-keys-rotate"

	TypeOperationPut Type = "operation-put"
)

// Command is one entry of the log.
type Command struct {
	Type Type            `json:"type"`
	ID   string          `json:"id"`   // unique; a command that comes twice acts once
	Time time.Time       `json:"time"` // the proposer's clock
	By   string          `json:"by,omitempty"`
	Data json.RawMessage `json:"data"`
	// Term is the Raft term of the command's entry. The caller of Apply sets it.
	Term uint64 `json:"-"`
}

// Change is the payload of a command.
type Change interface {
	kind() Type
	// subject returns the name that the audit trail shows.
	subject() string
	// apply checks everything, then changes s; an error means that nothing was changed.
	apply(s *State, c meta) error
}

// meta has the fields of a Command that its Change may read while it is applied.
type meta struct {
	index, term uint64
	time        time.Time
	by          string
}

// ErrUnknownType means that this release does not know a command. The state machine must stop, or its record would
// diverge from the others.
var ErrUnknownType = errors.New("this coordinator is too old for the record")

// decoders knows every type of command.
var decoders = map[Type]func(json.RawMessage) (Change, error){
	TypeFound:           decode[Found],
	TypeMemberJoin:      decode[MemberJoin],
	TypeMemberRemove:    decode[MemberRemove],
	TypeMemberAddress:   decode[MemberAddress],
	TypeHostJoin:        decode[HostJoin],
	TypeHostAddress:     decode[HostAddress],
	TypeHostCordon:      decode[HostCordon],
	TypeHostRemove:      decode[HostRemove],
	TypeTokenNew:        decode[TokenNew],
	TypeOperatorSet:     decode[OperatorSet],
	TypeKeyAdd:          decode[KeyAdd],
	TypeKeySwitch:       decode[KeySwitch],
	TypeKeyRetire:       decode[KeyRetire],
	TypeWorkloadAdd:     decode[WorkloadAdd],
	TypeWorkloadRaise:   decode[WorkloadRaise],
	TypeWorkloadStarted: decode[WorkloadStarted],
	TypeWorkloadExited:  decode[WorkloadExited],
	TypeWorkloadRemove:  decode[WorkloadRemove],
	TypeAdmit:           decode[Admit],
	TypeStep:            decode[Step],
	TypeBandwidth:       decode[Bandwidth],
	TypeHostBandwidth:   decode[HostBandwidth],
	TypeNoRepeat:        decode[NoRepeat],
	TypeNote:            decode[Note],
	TypeResolve:         decode[Resolve],
	TypePlanPut:         decode[PlanPut],
	TypePlanItems:       decode[PlanItems],
	TypePlanState:       decode[PlanState],
	TypePlanRemove:      decode[PlanRemove],
	TypeFormat:          decode[Format],
	TypeWorkloadReturn:  decode[WorkloadReturn],
	TypeWorkloadProtect: decode[WorkloadProtect],
	TypeWorkloadRecover: decode[WorkloadRecover],
	TypeDrillPut:        decode[DrillPut],
	TypePointsKey:       decode[PointsKey],
	TypeOutputHold:      decode[OutputHold],
	TypeGroupSet:        decode[GroupSet],
	TypePlanLimit:       decode[PlanLimit],
	TypeMuteSet:         decode[MuteSet],
	TypeMuteEnd:         decode[MuteEnd],
	TypeLeaseConfirm:    decode[LeaseConfirm],
	TypeLeaseReissue:    decode[LeaseReissue],
	TypeLabel:           decode[Label],
	TypeHostShutdown:    decode[HostShutdown],
	TypeMaintenancePut:  decode[MaintenancePut],
	TypeMaintenanceStep: decode[MaintenanceStep],

	TypeWorkloadRestarted: decode[WorkloadRestarted],
	TypeWorkloadUpdate:    decode[WorkloadUpdate],
	TypeWorkloadExec:      decode[WorkloadExec],
	TypeWorkloadCopy:      decode[WorkloadCopy],

	TypePointsOrder:   decode[PointsOrder],
	TypePointsNote:    decode[PointsNote],
	TypePointsDiscard: decode[PointsDiscard],

	TypeRecoveryKey:      decode[RecoveryKeySet],
	TypePointsKeysRotate: decode[PointsKeysRotate],
	TypePointsKeysLearn:  decode[PointsKeysLearn],
	TypeWorkloadTakeOver: decode[WorkloadTakeOver],
	TypeBackupsSet:       decode[BackupsSet],

	TypeUnmanagedSet: decode[UnmanagedSet],
	TypeHostDecide:   decode[HostDecide],

	TypeNetworkAdd:    decode[NetworkAdd],
	TypeNetworkRemove: decode[NetworkRemove],
	TypeHostTunnel:    decode[HostTunnel],

	TypeTunnelEncrypt:    decode[TunnelEncrypt],
	TypeTunnelKeysRotate: decode[TunnelKeysRotate],

	TypeOperationPut: decode[OperationPut],
}

func decode[T Change](data json.RawMessage) (Change, error) {
	var c T
	if err := json.Unmarshal(data, &c); err != nil {
		return nil, errs.New(errs.Invalid, "decode command: %w", err)
	}
	return c, nil
}

// NewCommand encodes a change for a cluster of the given level (State.Level). id must be unique, and at is the caller's
// time.
func NewCommand(id string, at time.Time, by string, level int, change Change) (Command, error) {
	if level < protocol.Current {
		change = forPrevious(change)
	}
	data, err := json.Marshal(change)
	if err != nil {
		return Command{}, errs.New(errs.Invalid, "encode %s: %w", change.kind(), err)
	}
	return Command{Type: change.kind(), ID: id, Time: at.UTC(), By: by, Data: data}, nil
}

// Apply applies the command at a log index. It either changes the record or returns an error, never both. A command
// whose id was already applied succeeds without effect.
func (s *State) Apply(index uint64, c Command) error {
	dec, ok := decoders[c.Type]
	if !ok {
		return fmt.Errorf("command %q at index %d: %w", c.Type, index, ErrUnknownType)
	}
	if c.ID != "" && slices.Contains(s.Applied, c.ID) {
		return nil
	}
	change, err := dec(c.Data)
	if err != nil {
		return err
	}
	if err := s.sparesHostsOut(change); err != nil {
		return err
	}
	entry := s.auditEntry(index, c, change)
	if err := change.apply(s, meta{index: index, term: c.Term, time: c.Time, by: c.By}); err != nil {
		return err
	}
	s.Index = index
	s.Applied = ring(s.Applied, c.ID, maxApplied)
	if c.Type == TypeOperationPut { // operations have a history of their own
		return nil
	}
	s.Audit = ring(s.Audit, entry, maxAudit)
	return nil
}

// ring appends v and drops the oldest beyond limit, without changing what earlier views of list see.
func ring[T any](list []T, v T, limit int) []T {
	if len(list) >= limit {
		list = list[len(list)-limit+1:]
	}
	return append(list, v)
}

func conflict(format string, args ...any) *errs.Error {
	return errs.New(errs.Conflict, format, args...)
}
func unknown(what, name string) *errs.Error {
	return errs.New(errs.NotFound, "no %s is called %q", what, name).WithNext("%s lists them", reason.Listing(what))
}
