package placeholder

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/network"
)

// This file answers the kubelet's TCP, HTTP, HTTPS and gRPC probes of a container that cannot, so that the kubelet does
// not kill it. Start with probeAnswer.

// probeAnswer takes the connections that this host makes to the probed ports of a pod, until stop is called or this process
// ends. netns is the pod's network. A client that is no probe is disconnected.
func probeAnswer(netns string, p workload.Probes) (stop func(), err error) {
	var open []io.Closer
	stop = func() {
		for _, c := range slices.Backward(open) {
			c.Close()
		}
	}
	if len(p.Ports) == 0 {
		return stop, nil
	}
	addresses, err := network.Addresses(netns)
	for i, at := range addresses {
		var l net.Listener
		if l, err = listen(at.Addr()); err != nil {
			break
		}
		open = append(open, serveProbes(l, p))
		var rules io.Closer
		port := netip.MustParseAddrPort(l.Addr().String()).Port()
		if rules, err = network.Redirect(fmt.Sprintf("drover-probes-%d-%d", os.Getpid(), i), at.Addr(), p.Ports, port); err != nil {
			break
		}
		open = append(open, rules)
	}
	if err != nil {
		stop()
		return nil, errs.New(errs.Failed, "answer the kubelet's probes: %w", err)
	}
	return stop, nil
}

func listen(like netip.Addr) (net.Listener, error) {
	if like.Is4() {
		return net.Listen("tcp4", "127.0.0.1:0")
	}
	return net.Listen("tcp6", "[::1]:0")
}

// serveProbes answers the probes that arrive at a listener, until the result is closed.
func serveProbes(l net.Listener, p workload.Probes) io.Closer {
	s := &http.Server{ReadHeaderTimeout: time.Second, Protocols: new(http.Protocols), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/grpc.health.v1.Health/Check":
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
			_, _ = w.Write([]byte{0, 0, 0, 0, 2, 8, 1}) // one message with the status SERVING; the client may have left
		case r.Method != http.MethodGet || !slices.Contains(p.Paths, r.URL.Path):
			// No answer may look like the program's.
			panic(http.ErrAbortHandler) //nolint:forbidigo // net/http recovers, and drops the connection
		}
	})
	go s.Serve(sniffer{l}) //nolint:errcheck // it ends when it is closed
	return s
}

// sniffer accepts connections with and without TLS.
type sniffer struct{ net.Listener }

func (l sniffer) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &sniffed{Conn: c}, err
}

// sniffed is a connection whose first byte decides whether it has TLS. Nothing is written to a client that speaks no HTTP.
type sniffed struct {
	net.Conn
	inner net.Conn
}

var errNoProbe = errors.New("it is no probe")

func (c *sniffed) Read(b []byte) (int, error) {
	if c.inner == nil {
		const handshake = 0x16
		in := bufio.NewReader(c.Conn)
		switch first, err := in.Peek(3); {
		case err != nil:
			return 0, err
		case first[0] == handshake:
			c.inner = tls.Server(buffered{c.Conn, in}, &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return certificate() }})
		case string(first) == "GET" || string(first) == "PRI":
			c.inner = buffered{c.Conn, in}
		default:
			return 0, io.EOF
		}
	}
	return c.inner.Read(b)
}

func (c *sniffed) Write(b []byte) (int, error) {
	if c.inner == nil {
		return 0, errNoProbe
	}
	return c.inner.Write(b)
}

type buffered struct {
	net.Conn
	in io.Reader
}

func (c buffered) Read(b []byte) (int, error) { return c.in.Read(b) }

// certificate returns a TLS certificate that nobody trusts. The kubelet does not check it.
var certificate = sync.OnceValues(func() (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	self := &x509.Certificate{NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, self, self, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
})
