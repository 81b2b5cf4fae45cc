package moves

import (
	"context"
	"strings"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/pgload"
)

// database is a PostgreSQL in a tree, with its files in the tree's volume, and clients that know what it has
// acknowledged.
type database struct {
	server *pgload.Server
	count  *pgload.Count
}

// createDatabase makes the files of a database in a volume on that host. The tree is to run the server's Command.
func (g *ground) createDatabase(t *testing.T, name, volume, address string, on *cluster.Member) *database {
	t.Helper()
	d := &database{server: &pgload.Server{
		Name: name, Dir: volume + "/data", Address: address, Buffers: "4MB", Client: g.Client,
	}}
	hosttest.Run(t, on.Host, "chmod", "o+x", volume) // PostgreSQL's user has to reach them
	if err := d.server.Create(t.Context(), on.Host); err != nil {
		t.Fatal(err)
	}
	return d
}

// begin lets the clients begin, until they are stopped.
func (d *database) begin(t *testing.T) {
	t.Helper()
	var err error
	if d.count, err = d.server.Count(context.WithoutCancel(t.Context()), 2, 50*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.count.Stop)
}

// holds fails the test unless the database has each transaction that was acknowledged, once, and its tables and
// indexes are whole.
func (d *database) holds(t *testing.T, reclaimed bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	if err := d.count.Verify(ctx, reclaimed); err != nil {
		t.Errorf("the database %s: %v", d.server.Name, err)
	}
	if err := d.server.Check(ctx); err != nil {
		t.Errorf("the database %s: %v", d.server.Name, err)
	}
}

// recovers fails the test unless a server that is started on the files on that host has each transaction that was
// acknowledged. The tree has ended.
func (d *database) recovers(t *testing.T, on *cluster.Member, reclaimed bool) {
	t.Helper()
	d.count.Stop()
	again := *d.server
	again.Address, _, _ = strings.Cut(on.Options.Address, "/")
	server, err := on.Start(t.Context(), "recovered", again.Command())
	if err != nil {
		t.Fatal(err)
	}
	if err := d.count.Recovered(t.Context(), &again, reclaimed); err != nil {
		t.Errorf("the database %s after its tree had ended: %v", d.server.Name, err)
	}
	if err := again.CheckFiles(t.Context(), on.Host); err != nil {
		t.Errorf("the database %s after its tree had ended: %v", d.server.Name, err)
	}
	if err := server.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// end ends the clients and the server, and fails the test unless its files on that host are whole.
func (d *database) end(t *testing.T, on *cluster.Member) {
	t.Helper()
	d.count.Stop()
	if err := d.server.CheckFiles(t.Context(), on.Host); err != nil {
		t.Errorf("the database %s: %v", d.server.Name, err)
	}
}
