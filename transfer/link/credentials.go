package link

import (
	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link/internal/channel"
)

// Credentials define how a client authenticates itself and which hosts it trusts.
type Credentials struct {
	user string
	auth []ssh.AuthMethod
	// trusted says whether key is the cluster's authority.
	trusted func(key ssh.PublicKey) bool
	err     error             // why these credentials cannot be used
	known   map[string]string // see Knowing
}

// AsDaemon authenticates with the identity's user certificate.
func AsDaemon(id *pki.Identity) Credentials {
	if err := id.Valid(); err != nil {
		return Credentials{err: err}
	}
	signer, err := ssh.NewCertSigner(id.UserCert, id.Signer)
	if err != nil {
		return Credentials{err: errs.New(errs.Invalid, "call as %s: %w", id.Principal(), err)}
	}
	return Credentials{user: id.Principal().String(), auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, trusted: id.Trust.Has}
}

// Knowing returns credentials that also accept a host with an expired certificate, if it has the key that keys lists
// for its principal, in authorized_keys form.
func (c Credentials) Knowing(keys map[string]string) Credentials {
	c.known = keys
	return c
}

// Trusting returns credentials that trust the authority that a token names, and no other.
func (c Credentials) Trusting(t pki.Token) Credentials {
	c.trusted = AsJoiner(t).trusted
	return c
}

// AsLapsed authenticates with the bare key of a worker whose certificates have expired, so that it can renew them.
func AsLapsed(id *pki.Identity) Credentials {
	return Credentials{user: id.Principal().String(), auth: []ssh.AuthMethod{ssh.PublicKeys(id.Signer)}, trusted: id.Trust.Has}
}

// AsSource authenticates with a transfer certificate issued for the identity's key.
func AsSource(id *pki.Identity, permit *ssh.Certificate) Credentials {
	t, err := pki.CheckTransfer(permit, id.Trust)
	if err != nil {
		return Credentials{err: errs.New(errs.KindOf(err), "send as %s: %w", id.Principal(), err)}
	}
	signer, err := ssh.NewCertSigner(permit, id.Signer)
	if err != nil {
		return Credentials{err: errs.New(errs.Forbidden, "send %s: the certificate is for another key: %w", t, err)}
	}
	return Credentials{user: id.Principal().String(), auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, trusted: id.Trust.Has}
}

// AsJoiner authenticates with a token's secret, after the host has proved that it belongs to the token's cluster.
func AsJoiner(t pki.Token) Credentials {
	return Credentials{
		user:    channel.JoinUser,
		auth:    []ssh.AuthMethod{ssh.Password(t.Secret)},
		trusted: func(key ssh.PublicKey) bool { return ssh.FingerprintSHA256(key) == t.Fingerprint },
	}
}
