package errs

import "slices"

// Code names one cause of an error or of a doctor's finding, for programs that decide by it. A code never changes, and a
// message may. Most errors need none: their Kind is enough.
type Code string

// docs/reference.md lists the codes.
const (
	AddressTaken   Code = "address-taken"    // something else has the service's address; it is about that holder
	AddressesLost  Code = "addresses-lost"   // a container could start on the host, but not keep its addresses; it is about why
	EarlierData    Code = "earlier-data"     // a new service would start without the data of a lost or removed one
	NeedsVolume    Code = "needs-volume"     // a container can be adopted only with a --volume
	NoSuchHost     Code = "no-such-host"     // the cluster has no host of that name
	OnlyCopy       Code = "only-copy"        // a host that is to be removed has something that no other host has
	PointDamaged   Code = "point-damaged"    // this copy of a restore point is damaged; it is about the damage
	PortsStay      Code = "ports-stay"       // a service has ports on its host, and no address that moves with them
	Unprepared     Code = "unprepared"       // the host lacks something for which the advice is drover prepare
	Unrestorable   Code = "unrestorable"     // a point's processes cannot be restored, but its files may do for a start
	VolumeNotEmpty Code = "volume-not-empty" // the new volume of a pod has somebody else's files
)

// Cause is a code with the one fact that a program needs beside it, if the code's comment names one.
type Cause struct {
	Code  Code   `json:"code"`
	About string `json:"about,omitempty"`
}

// WithCode adds a code. It adds nothing for "".
func (e *Error) WithCode(code Code) *Error { return e.WithCause(code, "") }

// WithCause adds a code and what it is about.
func (e *Error) WithCause(code Code, about string) *Error {
	if code != "" {
		e.Causes = append(e.Causes, Cause{code, about})
	}
	return e
}

// CausesOf returns the causes of err and of all errors that it wraps, the outermost first.
func CausesOf(err error) []Cause {
	switch e := err.(type) { //nolint:errorlint // it walks the tree itself, because errors.As stops at the first Error
	case *Error:
		return slices.Concat(e.Causes, CausesOf(e.Err))
	case interface{ Unwrap() error }:
		return CausesOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		var all []Cause
		for _, wrapped := range e.Unwrap() {
			all = append(all, CausesOf(wrapped)...)
		}
		return all
	}
	return nil
}

// CodesOf returns the codes of CausesOf, each once.
func CodesOf(err error) (codes []Code) {
	for _, cause := range CausesOf(err) {
		if !slices.Contains(codes, cause.Code) {
			codes = append(codes, cause.Code)
		}
	}
	return codes
}

// Has reports whether err, or an error that it wraps, has the code. err may be nil.
func Has(err error, code Code) bool { return slices.Contains(CodesOf(err), code) }

// About returns what err's outermost cause with that code is about, or "" if it has none. err may be nil.
func About(err error, code Code) string {
	for _, cause := range CausesOf(err) {
		if cause.Code == code {
			return cause.About
		}
	}
	return ""
}
