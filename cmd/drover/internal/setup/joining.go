package setup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/protocol"
	"drover/transfer/link"
)

// pendingKey is the file that holds a machine's key while its join request is unanswered. A retry uses the same key.
const pendingKey = "joining.key"

// Member describes the role and identity with which a machine joins.
type Member struct {
	Role, Name, Address string
	Dir                 string // for its identity, in its state directory
	AuthorityFile       string // coordinators only
	JoinedFile          string // workers only: workload.JoinedFile in the state directory
	Revoked             bool   // the cluster has removed it, so it needs a new key
}

// Join joins the cluster with a token. It stores only the identity. It can be repeated if the answer was lost.
func (m Member) Join(ctx context.Context, text string) (api.JoinReply, error) {
	token, err := pki.ParseToken(text)
	if err != nil {
		return api.JoinReply{}, err
	}
	if err := fstab.Check(filepath.Dir(m.Dir)); err != nil {
		return api.JoinReply{}, err
	}
	key, err := m.key()
	if err != nil {
		return api.JoinReply{}, err
	}
	pool := link.NewPoolFor(link.AsJoiner(token))
	defer pool.Close()
	req := api.JoinRequest{Token: token.Secret, Name: m.Name, Role: m.Role, Address: m.Address, Key: pki.Format(key.PublicKey()), Reads: protocol.Current}
	reply, err := ask(ctx, pool, token.Addresses, req)
	if err != nil {
		m.forgetIfRefused(err)
		return reply, err
	}
	if err := m.keep(token, key, reply); err != nil {
		return reply, err
	}
	return reply, os.Remove(filepath.Join(m.Dir, pendingKey))
}

// ask sends the join request to each coordinator in turn. It tries the next only if one is unreachable.
func ask(ctx context.Context, pool *link.Pool, addresses []string, req api.JoinRequest) (reply api.JoinReply, err error) {
	for _, address := range addresses {
		reply, err = api.NewClient(pool.HTTP(address, pki.RoleCoordinator)).Join(ctx, req)
		if err == nil || errs.KindOf(err) != errs.Unavailable || ctx.Err() != nil {
			break
		}
	}
	if errs.KindOf(err) == errs.Unavailable {
		return reply, errs.New(errs.Unavailable, "%s cannot join: %w", req.Name, err).WithNext("see that a coordinator can be reached from here, and ask again")
	}
	return reply, err
}

// key returns the key for the join request: that of an earlier attempt, that of its identity, or a new one.
// It stores the key until the answer is known.
func (m Member) key() (*pki.Key, error) {
	file := filepath.Join(m.Dir, pendingKey)
	text, err := os.ReadFile(file)
	if err == nil {
		if key, err := pki.ParseKey(text); err == nil {
			return key, nil
		}
		err = os.Remove(file) // a key that was not written whole was never sent
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Failed, "read the key of a join that was begun: %w", err)
	}
	if err := os.MkdirAll(m.Dir, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make directory: %w", err)
	}
	key, err := pki.LoadKey(m.Dir)
	if m.Revoked || errs.KindOf(err) == errs.NotFound && err != nil {
		key, err = pki.NewKey()
	}
	if err != nil {
		return nil, err
	}
	if text, err = key.PEM(); err != nil {
		return nil, err
	}
	return key, writeNew(file, text)
}

// forgetIfRefused deletes the pending key if the cluster definitely refused the join. After any other failure, the
// cluster may have accepted it.
func (m Member) forgetIfRefused(err error) {
	switch errs.KindOf(err) {
	case errs.Forbidden, errs.Invalid, errs.Conflict:
		os.Remove(filepath.Join(m.Dir, pendingKey))
	}
}

// keep verifies the cluster's reply and stores it.
func (m Member) keep(token pki.Token, key *pki.Key, reply api.JoinReply) error {
	id := pki.Identity{Name: m.Name, Role: m.Role, Signer: key}
	var err error
	bad := func(what string) error {
		return errs.New(errs.Failed, "the cluster's answer to %s: %s: %w", m.Name, what, err)
	}
	if id.Trust, err = pki.ParseTrust(reply.Authority); err != nil {
		return bad("its authority")
	}
	if !slices.ContainsFunc(id.Trust, func(k ssh.PublicKey) bool { return ssh.FingerprintSHA256(k) == token.Fingerprint }) {
		return errs.New(errs.Forbidden, "the cluster that answered is not the token's: it has a different certificate authority")
	}
	if id.HostCert, err = pki.ParseCertificate(reply.HostCert); err != nil {
		return bad("the host certificate")
	}
	if id.UserCert, err = pki.ParseCertificate(reply.UserCert); err != nil {
		return bad("the user certificate")
	}
	if m.AuthorityFile != "" {
		authority, err := pki.ParseAuthority([]byte(reply.AuthorityKey))
		if err != nil {
			return errs.New(errs.Failed, "the cluster's answer to %s: %w", m.Name, err)
		}
		var next *pki.Authority
		if reply.NextKey != "" {
			if next, err = pki.ParseAuthority([]byte(reply.NextKey)); err != nil {
				return errs.New(errs.Failed, "the cluster's answer to %s: %w", m.Name, err)
			}
		}
		if err := SaveAuthorities(m.AuthorityFile, authority, next); err != nil {
			return err
		}
	}
	if _, err := pki.LoadKey(m.Dir); (err != nil || m.Revoked) && m.JoinedFile != "" { // else it has only renewed its certificates
		if err := durable.Replace(m.JoinedFile, nil); err != nil {
			return errs.New(errs.Failed, "note that %s has joined: %w", m.Name, err)
		}
	}
	return id.Save(m.Dir)
}

// Joined reports whether a valid identity already exists. It fails if that identity belongs to another member. Only
// Membership says whether the cluster still takes it.
func (m Member) Joined() (bool, error) {
	id, err := pki.LoadIdentity(m.Dir)
	if errs.KindOf(err) == errs.NotFound || errs.KindOf(err) == errs.Forbidden { // none, or its certificates have expired
		return false, nil
	}
	if _, missing := os.Stat(filepath.Join(m.Dir, pendingKey)); missing == nil && (err != nil || id.HostCert == nil) {
		return false, nil //nolint:nilerr // a join was interrupted between the identity's files
	}
	if err != nil {
		return false, err
	}
	if id.Role != m.Role || id.Name != m.Name {
		return true, errs.New(errs.Conflict, "%s holds the identity of %s, not of %s %s", m.Dir, id.Principal(), m.Role, m.Name).
			WithNext("choose another --state-dir, or join by that name")
	}
	return true, nil
}
