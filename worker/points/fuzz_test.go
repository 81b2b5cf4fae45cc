package points

import (
	"bytes"
	"crypto/sha256"
	"log/slog"
	"net"
	"testing"
	"time"

	"drover/internal/crypto/pki"
	workerapi "drover/worker/api"
)

// told is a connection on which all has been said already.
type told struct {
	net.Conn
	in *bytes.Reader
}

func (c told) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c told) Write(b []byte) (int, error) { return len(b), nil }
func (c told) Close() error                { return nil }

func FuzzReceive(f *testing.F) {
	var good bytes.Buffer
	o := offer{Workload: "db", Epoch: 3, Source: "alpha"}
	if err := say(&good, o); err != nil {
		f.Fatal(err)
	}
	s := &sending{frames: &frames{rw: &good, sum: sha256.New()}}
	out, err := compressed([]*sending{s}, true)
	if err != nil {
		f.Fatal(err)
	}
	if _, err := sendImages(out, f.TempDir(), nil, sendFile); err != nil {
		f.Fatal(err)
	}
	out.Close()
	good.Write(make([]byte, 4))
	if err := say(&good, last{Time: time.Unix(1, 0), SHA256: s.frames.digest()}); err != nil {
		f.Fatal(err)
	}
	f.Add(good.Bytes())
	f.Add(good.Bytes()[:good.Len()-10])
	f.Fuzz(func(t *testing.T, said []byte) {
		store, err := OpenStore(t.TempDir(), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		store.write = func(string, workerapi.Point) error { return nil } // which waits for all of this machine's disk
		sent := pki.Transfer{Migration: "db", Epoch: 3, Source: "alpha", Target: "beta", Direction: pki.Points}
		err = store.Receive(t.Context(), sent, told{in: bytes.NewReader(said)})
		if all := store.Points("db"); err != nil && len(all) > 0 {
			t.Errorf("%v, and there are %+v", err, all)
		}
	})
}
