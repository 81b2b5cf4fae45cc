package recoverykey

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

// MaxWrapped bounds a Wrapped, in bytes.
const MaxWrapped = 24 << 10

// wrapFormat is the format of what a Wrapped holds. docs/compatibility.md lists it.
const wrapFormat = 1

// Wrapped is a workload's Contents, encrypted for a recovery key. It is stored with each restore point.
type Wrapped []byte

// Contents is what a cluster needs in order to use a workload's restore points after the coordinators' record is lost.
type Contents struct {
	Workload string         `json:"workload"`
	Keys     keyring.Secret `json:"keys"`
	// Protection holds the workload's settings for restore points, as the coordinators encode them. It is left out if
	// it is too large.
	Protection json.RawMessage `json:"protection,omitempty"`
	// Labels are those that make the workload a member of a set.
	Labels map[string]string `json:"labels,omitempty"`
}

type formatted struct {
	Format int `json:"format"`
	Contents
}

// Wrap encrypts c. The encryption is randomized, so each call returns different bytes.
func (p Public) Wrap(c Contents) (Wrapped, error) {
	var out bytes.Buffer
	w, err := p.Encrypt(&out)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(json.NewEncoder(w).Encode(formatted{wrapFormat, c}), w.Close()); err != nil {
		return nil, errs.New(errs.Failed, "wrap the key of %s: %w", c.Workload, err)
	}
	if out.Len() > MaxWrapped && c.Protection != nil {
		c.Protection = nil
		return p.Wrap(c)
	}
	return out.Bytes(), nil
}

// Unwrap opens the wrapped keys of a workload's points, given newest first. It returns the keys of all that it can open,
// and the newest protection. It fails only if it can open none.
func (k Key) Unwrap(workload string, all ...Wrapped) (Contents, error) {
	out := Contents{Workload: workload}
	var failed error
	for _, w := range all {
		c, err := k.unwrap(workload, w)
		if err != nil {
			if failed == nil {
				failed = err
			}
			continue
		}
		if out.Keys == nil {
			out.Protection, out.Labels = c.Protection, c.Labels
		}
		out.Keys = out.Keys.With(c.Keys)
	}
	switch {
	case out.Keys != nil:
		return out, nil
	case failed != nil:
		return out, errs.Wrap(failed, "open the key of the restore points of %s", workload)
	}
	return out, errs.New(errs.NotFound, "the restore points of %s were taken without a recovery key", workload)
}

func (k Key) unwrap(workload string, w Wrapped) (Contents, error) {
	r, err := k.Decrypt(bytes.NewReader(w))
	if err != nil {
		return Contents{}, err
	}
	var f formatted
	plain, err := io.ReadAll(r)
	if err == nil {
		err = json.Unmarshal(plain, &f)
	}
	switch {
	case err != nil:
		return Contents{}, errs.New(errs.Invalid, "it is damaged: %w", err)
	case f.Format != wrapFormat:
		return Contents{}, errs.New(errs.Refused, "it has format %d, which this release does not know", f.Format).
			WithNext("use a newer release of drover")
	case f.Workload != workload:
		return Contents{}, errs.New(errs.Invalid, "it belongs to %q", f.Workload)
	}
	return f.Contents, f.Keys.Check()
}
