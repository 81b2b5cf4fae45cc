package rpc

import (
	"context"
	"io"
	"net/http"

	"drover/internal/errs"
)

// upgradeTo names the protocol of a connection that has left HTTP. The route says what travels on it.
const upgradeTo = "drover"

// Upgrade sends in as JSON, and returns the connection once the peer has agreed to use it for bytes in both directions.
// The caller closes it; ctx limits only the request.
func Upgrade(ctx context.Context, c *http.Client, path string, in any) (io.ReadWriteCloser, error) {
	resp, err := do(ctx, &http.Client{Transport: upgrading{c.Transport}}, http.MethodPost, path, in)
	if err != nil {
		return nil, err
	}
	conn, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || resp.StatusCode != http.StatusSwitchingProtocols {
		resp.Body.Close()
		return nil, errs.New(errs.Failed, "POST %s: the peer answered %s, and opened no stream", path, resp.Status)
	}
	return conn, nil
}

// upgrading asks for an upgrade with each request.
type upgrading struct{ http.RoundTripper }

func (u upgrading) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Connection", "Upgrade")
	r.Header.Set("Upgrade", upgradeTo)
	return u.RoundTripper.RoundTrip(r)
}

// ReplyUpgrade answers an Upgrade. It connects the client with the stream that open returns, until either of them ends.
func ReplyUpgrade(w http.ResponseWriter, r *http.Request, open func() (io.ReadWriteCloser, error)) {
	if r.Header.Get("Upgrade") != upgradeTo {
		WriteError(w, errs.New(errs.Invalid, "request to %s: it must ask for an upgrade to %q", r.URL.Path, upgradeTo))
		return
	}
	stream, err := open()
	if err != nil {
		WriteError(w, err)
		return
	}
	defer stream.Close()
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		WriteError(w, errs.New(errs.Failed, "request to %s: %w", r.URL.Path, err))
		return
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+upgradeTo+"\r\n\r\n"); err != nil {
		return
	}
	ctx, end := context.WithCancel(r.Context())
	defer end()
	pass := func(to io.Writer, from io.Reader) {
		_, _ = io.Copy(to, from) // the two ends notice that the stream is cut
		end()
	}
	go pass(stream, buffered)
	go pass(conn, stream)
	<-ctx.Done()
}
