package link

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link/internal/channel"
)

// DialFunc opens the connection that SSH runs on. Tests use in-memory connections.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

// DialTCP is the default DialFunc.
func DialTCP(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// handshakeTimeout limits connection setup, including TCP.
const handshakeTimeout = 10 * time.Second

// client is one authenticated connection to a host.
type client struct {
	conn  ssh.Conn
	under *channel.Watched
	peer  pki.Principal // the host that answered
	ended chan struct{} // closed when the connection is lost or closed
}

// connect dials address and verifies that the peer is host. host is a principal such as "worker:alpha", or a role such
// as "coordinator" to accept any host with that role.
func connect(ctx context.Context, dial DialFunc, cred Credentials, address, host string, every time.Duration) (*client, error) {
	if cred.err != nil {
		return nil, cred.err
	}
	if err := validHost(host); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := dial(ctx, address)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "reach %s at %s: %w", host, address, err)
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	under := channel.Watch(raw)
	var peer pki.Principal
	var distrust error
	var unsure string // see linkserver.Options.Unsure
	conn, channels, requests, err := ssh.NewClientConn(under, address, &ssh.ClientConfig{
		Config:            channel.Algorithms(),
		ClientVersion:     channel.Version,
		User:              cred.user,
		Auth:              cred.auth,
		HostKeyAlgorithms: []string{ssh.CertAlgoED25519v01},
		BannerCallback:    func(why string) error { unsure = why; return nil },
		HostKeyCallback: func(_ string, _ net.Addr, key ssh.PublicKey) error {
			peer, distrust = identify(key, cred, host)
			return distrust
		},
	})
	if !stop() && err == nil {
		conn.Close()
		err = context.Cause(ctx)
	}
	if err != nil {
		raw.Close()
		if unsure != "" {
			return nil, errs.New(errs.Unavailable, "%s at %s cannot tell yet who belongs to the cluster: %.200q", host, address, unsure)
		}
		return nil, handshakeError(ctx, err, distrust, host, address)
	}
	c := &client{conn: conn, under: under, peer: peer, ended: make(chan struct{})}
	go ssh.DiscardRequests(requests)
	go func() {
		for ch := range channels {
			_ = ch.Reject(ssh.Prohibited, "a client accepts no channels")
		}
		conn.Close()
		close(c.ended)
	}()
	go channel.KeepAlive(conn, under, every, c.ended, func(time.Duration) {})
	return c, nil
}

func validHost(host string) error {
	if host == pki.RoleWorker || host == pki.RoleCoordinator {
		return nil
	}
	if _, err := pki.ParsePrincipal(host); err != nil {
		return errs.New(errs.Invalid, "host %q: %w", host, err).WithNext("name a host with its role, as in worker:alpha")
	}
	return nil
}

// identify verifies a host certificate and returns its principal.
func identify(key ssh.PublicKey, cred Credentials, want string) (pki.Principal, error) {
	cert, ok := key.(*ssh.Certificate)
	if !ok {
		return pki.Principal{}, errs.New(errs.Forbidden, "it presented no certificate")
	}
	if !cred.trusted(cert.SignatureKey) {
		return pki.Principal{}, errs.New(errs.Forbidden, "its certificate is of another cluster (authority %s)", ssh.FingerprintSHA256(cert.SignatureKey)).
			WithNext("if the cluster has changed its key, put the new authority's line, which drover status shows, into client.yaml")
	}
	if cred.known[want] == pki.Format(cert.Key) {
		return pki.ParsePrincipal(want)
	}
	if err := pki.CheckHost(cert, pki.Trust{cert.SignatureKey}, want); err != nil {
		return pki.Principal{}, err
	}
	for _, name := range cert.ValidPrincipals {
		if name == want || strings.HasPrefix(name, want+":") {
			return pki.ParsePrincipal(name)
		}
	}
	return pki.Principal{}, errs.New(errs.Forbidden, "it is not %s", want)
}

func handshakeError(ctx context.Context, err, distrust error, host, address string) error {
	switch {
	case distrust != nil:
		return errs.New(errs.Forbidden, "%s at %s cannot be trusted: %w", host, address, distrust)
	case ctx.Err() != nil:
		return errs.New(errs.Unavailable, "reach %s at %s: no answer in time: %w", host, address, ctx.Err())
	case strings.Contains(err.Error(), "unable to authenticate"): // x/crypto/ssh has no error of its own for it
		return errs.New(errs.Forbidden, "%s at %s does not know this key or certificate: %w", host, address, err).
			WithNext("a person's key is listed by an admin; a daemon joins with a token; a certificate may have expired")
	}
	return errs.New(errs.Unavailable, "reach %s at %s: %w", host, address, err)
}

// open opens a channel. If ctx ends first, a channel that opens later is closed.
func (c *client) open(ctx context.Context, channelType string, done func()) (*channel.Conn, error) {
	type opened struct {
		conn *channel.Conn
		err  error
	}
	result := make(chan opened, 1)
	go func() {
		ch, requests, err := c.conn.OpenChannel(channelType, nil)
		if err != nil {
			done()
			result <- opened{err: err}
			return
		}
		result <- opened{conn: channel.New(ch, requests, c.under, channel.Party{Peer: c.peer}, done)}
	}()
	select {
	case r := <-result:
		return r.conn, r.err
	case <-ctx.Done():
		go func() {
			if r := <-result; r.conn != nil {
				r.conn.Close()
			}
		}()
		return nil, ctx.Err()
	}
}

// openError returns an error if the peer refused the channel or the context ended, and nil if the connection broke.
func openError(err error, peer pki.Principal, channelType string) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	var refused *ssh.OpenChannelError
	if !errors.As(err, &refused) {
		return nil
	}
	kind := errs.Unavailable
	if refused.Reason == ssh.Prohibited {
		kind = errs.Forbidden
	}
	return errs.New(kind, "%s refuses %s: %s", peer, channelType, channel.QuoteShort(refused.Message))
}
