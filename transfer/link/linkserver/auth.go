package linkserver

import (
	"log/slog"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link/internal/channel"
)

// admission is the result of authenticating a client. It is stored in ssh.Permissions.ExtraData so that only the
// successful attempt counts, whatever keys were offered before.
type admission struct {
	peer     pki.Principal
	key      ssh.PublicKey // the key that the client has proved to hold; nil for a token
	transfer *pki.Transfer // the scope of a transfer certificate; otherwise nil
	signedBy ssh.PublicKey // the authority that signed the certificate; nil without one
	expires  time.Time     // of the certificate; zero without one
}

type admissionKey struct{}

func admit(a admission) *ssh.Permissions {
	return &ssh.Permissions{ExtraData: map[any]any{admissionKey{}: a}}
}

// sshConfig returns the server's authentication settings.
func (s *Server) sshConfig() (*ssh.ServerConfig, error) {
	me := s.me()
	if me.HostCert == nil {
		return nil, errs.New(errs.Invalid, "serve as %s: it has no host certificate", me.Principal())
	}
	hostKey, err := ssh.NewCertSigner(me.HostCert, me.Signer)
	if err != nil {
		return nil, errs.New(errs.Invalid, "serve as %s: %w", me.Principal(), err)
	}
	config := &ssh.ServerConfig{
		Config:            channel.Algorithms(),
		ServerVersion:     channel.Version,
		MaxAuthTries:      32, // an agent offers key after key
		PublicKeyCallback: s.admitKey,
		AuthLogCallback:   s.logAttempt,
	}
	if s.options.Token != nil {
		config.PasswordCallback = s.admitToken
	}
	config.AddHostKey(hostKey)
	return config, nil
}

func (s *Server) admitKey(meta ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
	cert, ok := key.(*ssh.Certificate)
	if !ok {
		return s.admitPlain(key)
	}
	a := admission{key: cert.Key, expires: time.Unix(int64(cert.ValidBefore), 0), signedBy: cert.SignatureKey}
	if s.options.Transfers && pki.IsTransfer(cert) {
		t, err := pki.CheckTransfer(cert, s.me().Trust)
		if err != nil {
			return nil, err
		}
		if t.Target != s.me().Name {
			return nil, errs.New(errs.Forbidden, "the certificate is for sending %s, this is %s", t, s.me().Name)
		}
		a.peer, a.transfer = pki.Principal{Role: pki.RoleTransfer, Name: t.Source}, &t
		return admit(a), nil
	}
	var err error
	if a.peer, err = pki.CheckUser(cert, s.me().Trust); err != nil {
		return nil, err
	}
	if s.removed(a) {
		err := errs.New(errs.Forbidden, "%s was removed from the cluster", a.peer)
		if a.peer.Role == pki.RoleCoordinator { // a rebuild must not take this server for one that is off
			return nil, err
		}
		return nil, s.refusal(err)
	}
	return admit(a), nil
}

func (s *Server) admitPlain(key ssh.PublicKey) (*ssh.Permissions, error) {
	if s.options.Keys != nil {
		peer, ok := s.options.Keys(key)
		if ok && (peer.Role == pki.RoleOperator || peer.Role == pki.RoleLapsed) && peer.Valid() == nil {
			return admit(admission{peer: peer, key: key}), nil
		}
	}
	return nil, s.refusal(errs.New(errs.Forbidden, "no operator has the key %s", ssh.FingerprintSHA256(key)))
}

func (s *Server) admitToken(meta ssh.ConnMetadata, secret []byte) (*ssh.Permissions, error) {
	if meta.User() == channel.JoinUser {
		if peer, ok := s.options.Token(string(secret)); ok && peer.Role == pki.RoleJoin && peer.Valid() == nil {
			return admit(admission{peer: peer}), nil
		}
	}
	return nil, s.refusal(errs.New(errs.Forbidden, "no such token"))
}

// refusal adds a banner to err if the server is unsure of it. SSH has no other way to give a client a reason.
func (s *Server) refusal(err error) error {
	if s.options.Unsure != nil {
		if why := s.options.Unsure(); why != "" {
			return &ssh.BannerError{Err: err, Message: why}
		}
	}
	return err
}

// removed reports whether an admitted peer has since been removed. Transfers are exempt: they end with their migration.
func (s *Server) removed(a admission) bool {
	return s.options.Removed != nil && a.key != nil && a.transfer == nil && s.options.Removed(a.peer, a.key)
}

func (s *Server) logAttempt(meta ssh.ConnMetadata, method string, err error) {
	if err == nil || method == "none" { // every client begins by asking with "none" which methods there are
		return
	}
	s.log.Warn("a peer was refused", slog.String("remote", meta.RemoteAddr().String()),
		slog.String("user", channel.QuoteShort(meta.User())), slog.String("method", method), slog.Any("error", err))
}
