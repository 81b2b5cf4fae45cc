package points

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// pack returns changes as they are compressed for a host.
func pack(t *testing.T, changes []byte, to *sending, slow bool) []byte {
	t.Helper()
	var wire bytes.Buffer
	to.frames = &frames{rw: &wire, sum: sha256.New()}
	out, err := compressed([]*sending{to}, slow)
	if err != nil {
		t.Fatal(err)
	}
	_, err = out.Write(changes)
	if err = errors.Join(err, out.Close()); err != nil {
		t.Fatal(err)
	}
	wire.Write(make([]byte, 4))
	packed, err := io.ReadAll(&frames{rw: &wire, sum: sha256.New()})
	if err != nil {
		t.Fatal(err)
	}
	return packed
}

func unpack(t *testing.T, packed io.Reader) []byte {
	t.Helper()
	in, end, err := decompressed(packed)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	changes, err := io.ReadAll(in)
	if err != nil {
		t.Fatal(err)
	}
	return changes
}

func TestS2GoesOnlyOverFastLinks(t *testing.T) {
	changes := bytes.Repeat([]byte("changes"), s2Block/3)
	for _, c := range []struct{ slow, s2 bool }{{false, true}, {true, false}} {
		packed := pack(t, changes, &sending{}, c.slow)
		if (packed[0] == s2First) != c.s2 || !bytes.Equal(unpack(t, bytes.NewReader(packed)), changes) {
			t.Errorf("%+v: the stream begins with %x, or has other changes", c, packed[:4])
		}
	}
}

// sluggish is a connection that takes a second for each write.
type sluggish struct {
	net.Conn
	backlog int
}

func (c sluggish) Backlog() (int, bool) { return c.backlog, true }

func (sluggish) Write(b []byte) (int, error) {
	time.Sleep(time.Second) //nolint:forbidigo // a bubble's time
	return len(b), nil
}

func TestBusyHostsAreNotTakenForASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for backlog, slow := range map[int]bool{0: false, 1 << 20: true} {
			conn := sluggish{backlog: backlog}
			s := &sending{conn: conn, frames: &frames{rw: conn, sum: sha256.New()}}
			if _, err := (everybody{s}).Write(make([]byte, maxFrame)); err != nil || s.isSlow() != slow {
				t.Errorf("with a backlog of %d bytes: slow %t, %v", backlog, s.isSlow(), err)
			}
		}
	})
}
