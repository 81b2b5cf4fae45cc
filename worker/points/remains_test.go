package points

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/crypto/pki"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
)

// cutConn closes itself before the first write at which a condition holds.
type cutConn struct {
	net.Conn
	isDue func() bool
}

func (c cutConn) Write(b []byte) (int, error) {
	if c.isDue() {
		c.Close()
	}
	return c.Conn.Write(b)
}

func TestPacksOfAnInterruptedCopyDoNotStay(t *testing.T) {
	b := newBed(t, "beta", "gamma", "delta")
	said := b.history()
	copyTo := func(host string, cut bool) error {
		return b.store("beta").Move(t.Context(), "db", MoveConfig{
			Host: "beta", Epoch: 3, To: workerapi.PointHost{Peer: workerapi.Peer{Host: host}}, Copy: true,
			Dial: func(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error) {
				conn, err := b.cfg.Dial(ctx, to, t)
				return cutConn{conn, func() bool {
					packs, _ := filepath.Glob(filepath.Join(b.store(host).dir, "db", repositoryDir, "*", "packs", "*"))
					return cut && len(packs) > 0
				}}, err
			},
		})
	}
	gamma, delta := b.store("gamma"), b.store("delta")
	gamma.keepRemains, delta.keepRemains = time.Millisecond, time.Hour
	if copyTo("gamma", true) == nil || copyTo("delta", true) == nil {
		t.Fatal("a copy was not interrupted")
	}
	isEmpty := func(s *Store) bool { all, err := os.ReadDir(s.dir); return err == nil && len(all) == 0 }
	testwait.Until(t, "gamma has removed the packs", func() bool { return isEmpty(gamma) })
	if err := copyTo("gamma", false); err != nil {
		t.Fatal(err)
	}
	gamma.of("db").removeRemains()
	b.hasAll("gamma", said)

	if delta.Close(); isEmpty(delta) {
		t.Fatal("delta has kept nothing for the next attempt")
	}
	restarted, err := OpenStore(delta.dir, delta.log)
	if err != nil {
		t.Fatal(err)
	}
	if restarted.Close(); !isEmpty(restarted) {
		t.Error("the packs have outlasted a restart")
	}
}
