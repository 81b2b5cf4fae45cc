package pki

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// RoleTransfer is a source worker that sends one migration's pages, and may do nothing else: see Transfer.
const RoleTransfer = "transfer"

// Directions of a transfer, which state the purpose of its certificate.
const (
	Pages = "source-to-target" // a migration's source sends the tree, its target takes it
	// Points lets the source send a workload's restore points to the target. Transfer.Migration then holds the
	// workload's name.
	Points = "points"
	// MovedPoints lets the source hand the restore points that it stores over to the target.
	MovedPoints = "moved-points"
)

// Transfer is the scope of a transfer certificate: one migration, epoch, source and target. The certificate works only
// with the source's key, and only until it expires.
type Transfer struct {
	Migration migration.ID    `json:"migration"`
	Epoch     migration.Epoch `json:"epoch"`
	Source    string          `json:"source"`
	Target    string          `json:"target"`
	Direction string          `json:"direction"`
}

// options returns the certificate's critical options. SSH requires a verifier to reject unknown ones, so the
// certificate is useless for anything else.
func (t Transfer) options() map[string]string {
	return map[string]string{
		"migration@drover": string(t.Migration),
		"epoch@drover":     strconv.FormatUint(uint64(t.Epoch), 10),
		"source@drover":    t.Source,
		"target@drover":    t.Target,
		"direction@drover": t.Direction,
	}
}

// Valid checks that t is complete and well formed.
func (t Transfer) Valid() error {
	if err := t.Migration.Valid(); err != nil {
		return err
	}
	for _, host := range []string{t.Source, t.Target} {
		if err := ValidName(host); err != nil {
			return errs.New(errs.Invalid, "transfer of %s: %w", t.Migration, err)
		}
	}
	switch {
	case t.Epoch == 0:
		return errs.New(errs.Invalid, "transfer of %s: no epoch", t.Migration)
	case t.Source == t.Target:
		return errs.New(errs.Invalid, "transfer of %s: from %s to itself", t.Migration, t.Source)
	case !slices.Contains([]string{Pages, Points, MovedPoints}, t.Direction):
		return errs.New(errs.Invalid, "transfer of %s: the direction %q is not known", t.Migration, t.Direction)
	}
	return nil
}

// principal returns the principal of a transfer's certificate.
func (t Transfer) principal() Principal { return Principal{Role: RoleTransfer, Name: t.Source} }

// SignTransfer certifies the source's key for one transfer.
func (a *Authority) SignTransfer(pub ssh.PublicKey, t Transfer, ttl time.Duration) (*ssh.Certificate, error) {
	if err := t.Valid(); err != nil {
		return nil, errs.New(errs.Invalid, "sign a transfer's certificate: %w", err)
	}
	return a.sign(pub, ssh.UserCert, []string{t.principal().String()}, t.options(), ttl)
}

// CheckTransfer verifies a transfer certificate and returns its scope. It must be signed by a trusted authority and be
// valid now.
func CheckTransfer(cert *ssh.Certificate, trust Trust) (Transfer, error) {
	if err := check(cert, ssh.UserCert, trust, time.Now(), slices.Collect(maps.Keys(Transfer{}.options()))...); err != nil {
		return Transfer{}, err
	}
	epoch, err := strconv.ParseUint(cert.CriticalOptions["epoch@drover"], 10, 64)
	if err != nil {
		return Transfer{}, errs.New(errs.Forbidden, "certificate %q: its epoch does not parse", cert.KeyId)
	}
	t := Transfer{
		Migration: migration.ID(cert.CriticalOptions["migration@drover"]), Epoch: migration.Epoch(epoch),
		Source: cert.CriticalOptions["source@drover"], Target: cert.CriticalOptions["target@drover"],
		Direction: cert.CriticalOptions["direction@drover"],
	}
	if err := t.Valid(); err != nil {
		return Transfer{}, errs.New(errs.Forbidden, "certificate %q: %w", cert.KeyId, err)
	}
	if !slices.Equal(cert.ValidPrincipals, []string{t.principal().String()}) {
		return Transfer{}, errs.New(errs.Forbidden, "certificate %q is not %s's", cert.KeyId, t.Source)
	}
	return t, nil
}

// IsTransfer reports whether cert has the form of a transfer certificate. It does not verify it.
func IsTransfer(cert *ssh.Certificate) bool { return cert.CriticalOptions["migration@drover"] != "" }

func (t Transfer) String() string {
	return fmt.Sprintf("%s at %s from %s to %s", t.Migration, t.Epoch, t.Source, t.Target)
}
