package vm_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// secrets listens with multipath TCP, and lets the kernel encrypt what it keeps sending to each client. It prints the error
// that ends a connection.
const secrets = `
import struct, time
from socket import *
listener = socket(AF_INET6, SOCK_STREAM, IPPROTO_MPTCP)
listener.bind(("::", 7000))
listener.listen()
while True:
    s, _ = listener.accept()
    s.setsockopt(IPPROTO_TCP, 31, b"tls")  # TCP_ULP
    s.setsockopt(282, 1, struct.pack("HH36x", 0x303, 51))  # TLS_TX, with TLS 1.2 and AES-GCM
    try:
        while True:
            s.send(b"CONFIDENTIAL")
            time.sleep(.2)
    except OSError as e:
        print("ended by", type(e).__name__, flush=True)
    s.close()
`

func kernelTLSNeverGoesOnInPlainText(t *testing.T, s *site) {
	const address = "10.77.0.58"
	s.Do(t, "run", "secrets", "--host", "alpha", "--address", address+"/24", "--", "python3", "-c", secrets)
	client := s.Coordinators[0].Host
	conn := fixture.Dial(t, client, address+":7000")
	_, err := conn.Read(make([]byte, 1))
	fixture.Check(t, err)

	s.Refuses(t, errs.Refused, []string{"kernel TLS"}, "migrate", "secrets", "--to", "beta")
	s.Refuses(t, errs.Refused, []string{"kernel TLS"}, "checkpoint", "secrets", "--dir", "/var/tmp/secrets", "--final-state", "running")
	s.move(t, "secrets", "beta", "--reset-connections")
	hosttest.Eventually(t, "the server finds its connection reset", func() bool {
		return strings.Contains(s.Logs(t, "secrets", 1), "ConnectionResetError")
	})
	fixture.Check(t, conn.SetReadDeadline(time.Now().Add(time.Minute))) // only against a hang
	if wire, _ := io.ReadAll(conn); bytes.Contains(wire, []byte("CONFIDENTIAL")) {
		t.Errorf("the client has got plain text: %q", wire)
	}
	_, err = fixture.Dial(t, client, address+":7000").Read(make([]byte, 1))
	fixture.Check(t, err)
	s.Do(t, "rm", "--force", "secrets")
}
