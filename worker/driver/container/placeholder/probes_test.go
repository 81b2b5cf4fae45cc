package placeholder

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"testing"

	"drover/internal/model/workload"
)

func TestOnlyProbesAreAnswered(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer serveProbes(l, workload.Probes{Paths: []string{"/healthz"}}).Close()
	plain, grpc := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, &http.Transport{Protocols: new(http.Protocols)}
	grpc.Protocols.SetUnencryptedHTTP2(true)
	for _, c := range []struct {
		by                   *http.Transport
		method, scheme, path string
		answered             bool
	}{
		{plain, http.MethodGet, "http", "/healthz?all", true},
		{plain, http.MethodGet, "https", "/healthz", true},
		{grpc, http.MethodPost, "http", "/grpc.health.v1.Health/Check", true},
		{plain, http.MethodGet, "http", "/orders", false},
		{plain, http.MethodPost, "http", "/healthz", false},
		{plain, http.MethodPost, "https", "/healthz", false},
		{grpc, http.MethodPost, "http", "/shop.Orders/Add", false},
	} {
		req, _ := http.NewRequestWithContext(t.Context(), c.method, c.scheme+"://"+l.Addr().String()+c.path, nil)
		resp, err := c.by.RoundTrip(req)
		if (err == nil) != c.answered {
			t.Errorf("%s %s: %v", c.method, req.URL, err)
		}
		if err == nil {
			body, _ := io.ReadAll(resp.Body)
			if resp.Body.Close(); resp.StatusCode != http.StatusOK || c.by == grpc && (!bytes.HasSuffix(body, []byte{8, 1}) || resp.Trailer.Get("Grpc-Status") != "0") {
				t.Errorf("%s: %s, %q, %v", req.URL, resp.Status, body, resp.Trailer)
			}
		}
	}
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = conn.Write([]byte("SET word swordfish\r\n"))
	if got, _ := io.ReadAll(conn); len(got) > 0 {
		t.Errorf("a client of redis has got %q", got)
	}
}
