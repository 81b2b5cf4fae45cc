package recovery

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/pgload"
	"drover/testenv/rootfs"
)

const (
	bucket      = "s3://backups/drover"
	credentials = "backups:\n  endpoint: http://10.77.0.99:9000\n  access_key: drover\n  secret_key: only-for-this-test\n"
)

// serveBucket starts an S3 server on a host.
func serveBucket(t *testing.T, on *host.Host) {
	program, err := rootfs.S3Server(t.Context(), t.Output())
	if err == nil {
		err = on.Install(program, "/usr/local/bin/minio")
	}
	if err != nil {
		t.Fatal(err)
	}
	hosttest.Run(t, on, "mkdir", "-p", "/srv/s3/backups")
	_, err = on.Start(t.Context(), "minio", []string{"/usr/local/bin/minio", "server", "--quiet", "--address", "10.77.0.99:9000", "/srv/s3"},
		"MINIO_ROOT_USER=drover", "MINIO_ROOT_PASSWORD=only-for-this-test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on", "HOME=/root")
	if err != nil {
		t.Fatal(err)
	}
}

func giveCredentials(t *testing.T, workers []*cluster.Member) {
	for _, w := range workers {
		if err := os.WriteFile(w.Path("/etc/drover/offsite.yaml"), []byte(credentials), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// TestADatabaseComesBackFromTheBucket loses the whole cluster of a PostgreSQL, and then every new host that has a point.
func TestADatabaseComesBackFromTheBucket(t *testing.T) {
	f := newField(t)
	serveBucket(t, f.client)
	db := pgload.Server{Name: "db", Dir: "/srv/db", Address: "10.77.0.51", Buffers: "16MB", Scale: 1, Client: f.client}
	if err := db.Start(t.Context(), f.Cluster, f.Workers[0]); err != nil {
		t.Fatal(err)
	}
	clients, err := db.Count(t.Context(), 2, 50*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer clients.Stop()
	protect := []string{"protect", db.Name, "--every", "3s", "--to", "beta", "--offsite", bucket, "--offsite-every", "3s"}
	if _, err := f.Drover(t.Context(), protect...); err == nil || !strings.Contains(err.Error(), "offsite.yaml") {
		t.Fatalf("without credentials: %v", err)
	}
	giveCredentials(t, f.Workers)
	f.drover(t, protect...)
	copied := func() {
		clients.Mark()
		marked := time.Now()
		hosttest.Eventually(t, "an off-site point is newer than what the clients were told of", func() bool {
			w, err := f.Workload(t.Context(), db.Name)
			return err == nil && w.Offsite.Newest.After(marked)
		})
	}
	copied()
	var list api.PointList
	if err := f.JSON(t.Context(), &list, "points", db.Name); err != nil || len(list.Offsite) == 0 {
		t.Fatalf("it lists %+v: %v", list, err)
	}
	for _, how := range [][]string{nil, {"--offsite"}} {
		if said, err := f.Drover(t.Context(), append([]string{"points", "ls", "db:/srv/db"}, how...)...); !strings.Contains(said, "/srv/db/PG_VERSION\n") {
			t.Errorf("ls %v says %q: %v", how, said, err)
		}
	}
	f.drover(t, "points", "cp", "db:/srv/db/PG_VERSION", "/tmp/version", "--offsite")
	want, _ := os.ReadFile(f.Workers[0].Path("/srv/db/PG_VERSION"))
	if got, err := os.ReadFile(f.Coordinators[0].Path("/tmp/version")); err != nil || string(got) != string(want) {
		t.Errorf("the copy has %q, not %q: %v", got, want, err)
	}

	key := hosttest.Run(t, f.Coordinators[0].Host, "sh", "-c", "cat $(find /root /etc/drover -name recovery.key)")
	for _, m := range slices.Concat(f.Workers, f.Coordinators) {
		if err := m.Kill(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	f.Cluster, err = cluster.New(t.Context(), f.Bed, cluster.Options{
		Drover: hosttest.Build(t, "./cmd/drover"), Coordinators: []string{"vesta"}, Workers: []string{"delta", "eta", "theta"},
	})
	if err != nil {
		t.Fatal(err)
	}
	giveCredentials(t, f.Workers)
	for _, w := range f.Workers { // as an upgrade would
		hosttest.Run(t, w.Host, "sh", "-ec", `for f in /usr/lib/*/libz.so.1.* /usr/lib/postgresql/*/bin/postgres; do cp -a $f $f.new; echo newer >>$f.new; mv $f.new $f; done`)
	}
	if err := os.WriteFile(f.Coordinators[0].Path("/root/old.key"), []byte(key), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		f.drover(t, "recover", db.Name, "--from", bucket, "--recovery-key", "/root/old.key", "--off", "alpha", "--reason", "fire", "--to", "delta")
	}
	if err := clients.Verify(t.Context(), true); err != nil {
		t.Fatal(err)
	}

	f.drover(t, "protect", db.Name, "--to", "eta")
	copied()
	for _, w := range f.Workers[:2] {
		if err := w.Kill(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	hosttest.Eventually(t, "both are silent", func() bool { return f.host(t, "delta").State == "silent" && f.host(t, "eta").State == "silent" })
	again := []string{"recover", db.Name, "--off", "delta", "--reason", "killed"}
	if _, err := f.Drover(t.Context(), again...); err == nil || !strings.Contains(err.Error(), "--point") {
		t.Fatalf("while the host with a newer point is silent: %v", err)
	}
	f.drover(t, append(again, "--point", time.Now().Format(time.RFC3339))...)
	if err := clients.Verify(t.Context(), true); err != nil {
		t.Fatal(err)
	}
}
