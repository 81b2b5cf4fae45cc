package recovery

import (
	"os"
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

// TestADatabaseComesBackFromTheBucket loses every host that has a point of a PostgreSQL.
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
	protect := []string{"protect", db.Name, "--every", "2s", "--to", "beta", "--offsite", bucket, "--offsite-every", "2s"}
	if _, err := f.Drover(t.Context(), protect...); err == nil || !strings.Contains(err.Error(), "offsite.yaml") {
		t.Fatalf("without credentials: %v", err)
	}
	giveCredentials(t, f.Workers)
	f.drover(t, protect...)
	clients.Mark()
	marked := time.Now()
	hosttest.Eventually(t, "an off-site point is newer than what the clients were told of", func() bool {
		w, err := f.Workload(t.Context(), db.Name)
		return err == nil && w.Offsite.Newest.After(marked)
	})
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

	for _, w := range f.Workers[:2] {
		if err := w.Kill(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	hosttest.Eventually(t, "both are silent", func() bool { return f.host(t, "alpha").State == "silent" && f.host(t, "beta").State == "silent" })
	again := []string{"recover", db.Name, "--off", "alpha", "--reason", "killed"}
	if _, err := f.Drover(t.Context(), again...); err == nil || !strings.Contains(err.Error(), "--point") {
		t.Fatalf("while the host with a newer point is silent: %v", err)
	}
	f.drover(t, append(again, "--point", time.Now().Format(time.RFC3339))...)
	if err := clients.Verify(t.Context(), true); err != nil {
		t.Fatal(err)
	}
}
