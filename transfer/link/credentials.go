package link

import (
	"golang.org/x/crypto/ssh"

	"drover/internal/errs"
	"drover/internal/pki"
)

// Credentials are what a client shows of itself and by what it knows the hosts it calls.
type Credentials struct {
	user string
	auth []ssh.AuthMethod
	// trusted says whether key is the cluster's authority.
	trusted func(key ssh.PublicKey) bool
	err     error             // why these credentials cannot be used
	known   map[string]string // see Knowing
}

// AsDaemon shows the identity's user certificate.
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

// AsLapsed shows the plain key of a worker whose certificates have expired, with which it can renew them.
func AsLapsed(id *pki.Identity) Credentials {
	return Credentials{user: id.Principal().String(), auth: []ssh.AuthMethod{ssh.PublicKeys(id.Signer)}, trusted: id.Trust.Has}
}

// AsSource shows the certificate of one transfer, which is for the identity's key.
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

// AsJoiner shows a token's secret, once the host has proved that it is a host of the token's cluster.
func AsJoiner(t pki.Token) Credentials {
	return Credentials{
		user:    joinUser,
		auth:    []ssh.AuthMethod{ssh.Password(t.Secret)},
		trusted: func(key ssh.PublicKey) bool { return ssh.FingerprintSHA256(key) == t.Fingerprint },
	}
}
