package client

import (
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

// ErrorKind says what sort of failure an error is. Its number is the command line's exit code.
type ErrorKind = errs.Kind

// The kinds of errors.
const (
	Failed      = errs.Failed      // anything unclassified
	Invalid     = errs.Invalid     // the request makes no sense
	NotFound    = errs.NotFound    // a named object does not exist
	Conflict    = errs.Conflict    // the state forbids it now
	Refused     = errs.Refused     // a check said no
	Unavailable = errs.Unavailable // a host, leader or majority cannot be reached
	Timeout     = errs.Timeout     // a deadline passed
	Aborted     = errs.Aborted     // it was rolled back or cancelled
	Forbidden   = errs.Forbidden   // the caller's key or role may not do this
)

// Code names one cause of an error or of a doctor's finding. A code never changes, and a message may.
type Code = errs.Code

// Cause is a Code with what it is about.
type Cause = errs.Cause

// The codes; docs/reference.md describes them.
const (
	AddressTaken   = errs.AddressTaken
	AddressesLost  = errs.AddressesLost
	EarlierData    = errs.EarlierData
	NeedsVolume    = errs.NeedsVolume
	NoSuchHost     = errs.NoSuchHost
	OnlyCopy       = errs.OnlyCopy
	PointDamaged   = errs.PointDamaged
	PortsStay      = errs.PortsStay
	Unprepared     = errs.Unprepared
	Unrestorable   = errs.Unrestorable
	VolumeNotEmpty = errs.VolumeNotEmpty
)

// CodesOf returns the codes of an error and of those that it wraps, the outermost first. Most errors have none.
func CodesOf(err error) []Code { return errs.CodesOf(err) }

// HasCode reports whether code is among CodesOf(err).
func HasCode(err error, code Code) bool { return errs.Has(err, code) }

// KindOf returns the kind of an error that is not nil.
func KindOf(err error) ErrorKind { return errs.KindOf(err) }

// NextOf returns an error's advice on what to do next, or "".
func NextOf(err error) string { return errs.NextOf(err) }

// Transient reports whether an error may go away by itself.
func Transient(err error) bool { return KindOf(err) == Unavailable || KindOf(err) == Timeout }

// NoLeaderError is the error for a cluster in which coordinators answer, but none leads.
type NoLeaderError struct {
	error
	Status api.ClusterStatus // from a coordinator that answered
}

// Unwrap returns the error that has the kind and the advice.
func (e *NoLeaderError) Unwrap() error { return e.error }

// Why returns an error that explains why the cluster cannot make decisions.
func (e *NoLeaderError) Why() error {
	for _, code := range []string{reason.NoMajority, reason.WaitsForLeader} {
		if why := reason.Find(e.Status.Reasons, code); why.Code != "" {
			return errs.New(errs.Unavailable, "%s", why.Text).WithNext("%s", why.Command)
		}
	}
	return errs.New(errs.Unavailable, "no coordinator leads").WithNext("start those that are silent again, with their data, or try again in a few seconds")
}

// notFound returns the error for a search in which no coordinator knew a leader.
func notFound(answers []answer) error {
	var failed []error
	alone := &NoLeaderError{}
	for _, a := range answers {
		if a.err == nil {
			a.err = errs.New(errs.Unavailable, "%s knows no leader", a.from)
		}
		failed = append(failed, a.err)
		if len(a.Cluster.Coordinators) > 0 {
			alone.Status = a.Cluster
		}
	}
	err := joinFailures(failed)
	if len(alone.Status.Coordinators) == 0 {
		return err
	}
	if KindOf(err) == Unavailable && reason.Find(alone.Status.Reasons, reason.NoMajority).Code != "" {
		err = errs.New(errs.Unavailable, "the coordinators have no majority, so %w", alone.Why())
	}
	alone.error = err
	return alone
}

// joinFailures makes one error of the coordinators' errors. A refusal takes precedence over an unreachable coordinator.
func joinFailures(failed []error) error {
	said := make([]string, len(failed))
	kind := errs.Unavailable
	next := "see that a majority of the coordinators runs and can be reached from here, at the addresses in your configuration: drover status says who answers"
	for i, err := range failed {
		said[i] = err.Error()
		if k := errs.KindOf(err); k != errs.Unavailable {
			kind = k
			if n := errs.NextOf(err); n != "" {
				next = n
			}
		}
	}
	if len(said) == 1 {
		return errs.New(kind, "ask the cluster: %s", said[0]).WithNext("%s", next)
	}
	return errs.New(kind, "none of %d coordinators can be asked: %s", len(failed), strings.Join(said, "; ")).WithNext("%s", next)
}
