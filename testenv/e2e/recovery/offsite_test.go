package recovery

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/reason"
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

// farField is a cluster whose PostgreSQL has off-site points. The bucket is on the client's host.
type farField struct {
	field
	t       *testing.T
	s3      *host.Daemon
	clients *pgload.Count
	orders  int
}

func (f *farField) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *farField) serveBucket() {
	var err error
	f.s3, err = f.client.Start(f.t.Context(), "minio", []string{"/usr/local/bin/minio", "server", "--quiet", "--address", "10.77.0.99:9000", "/srv/s3"},
		"MINIO_ROOT_USER=drover", "MINIO_ROOT_PASSWORD=only-for-this-test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on", "HOME=/root")
	f.must(err)
	hosttest.Eventually(f.t, "the S3 server listens", func() bool {
		conn, err := f.client.Dial(f.t.Context(), "tcp", "10.77.0.99:9000")
		return err == nil && conn.Close() == nil
	})
}

func (f *farField) giveCredentials(to *host.Host) {
	f.must(os.MkdirAll(to.Path("/etc/drover"), 0o755))
	f.must(os.WriteFile(to.Path("/etc/drover/offsite.yaml"), []byte(credentials), 0o600))
}

// point has one more point taken, by a change of the protection. It has all that the clients have been told of.
func (f *farField) point() (after time.Time) {
	f.clients.Mark()
	after = time.Now()
	f.orders++
	f.drover(f.t, "protect", "db", "--detach", "--offsite-keep", strconv.Itoa(f.orders)+"d")
	return after
}

// health returns when drover health says something, or no longer does.
func (f *farField) health(says bool, pattern string) {
	f.t.Helper()
	hosttest.Eventually(f.t, "health says "+pattern+": "+strconv.FormatBool(says), func() bool {
		said, _ := f.Drover(f.t.Context(), "health") // it fails with a warning
		return strings.Contains(said, "off-site: ") && regexp.MustCompile(pattern).MatchString(said) == says
	})
}

// TestADatabaseComesBackFromTheBucket has the bucket of a PostgreSQL fail and rot. Then it loses every host that has a
// point, and at last the whole cluster.
func TestADatabaseComesBackFromTheBucket(t *testing.T) {
	f, bed := &farField{t: t}, hosttest.Bed(t)
	s3, err := rootfs.S3Server(t.Context(), t.Output())
	f.must(err)
	f.client, err = bed.Host(t.Context(), "client", host.Options{Address: "10.77.0.99/24"})
	f.must(err)
	f.must(f.client.Install(s3, "/usr/local/bin/minio"))
	hosttest.Run(t, f.client, "mkdir", "-p", "/srv/s3/backups")
	f.serveBucket()
	f.Cluster, err = cluster.New(t.Context(), bed, cluster.Options{
		Drover: hosttest.Build(t, "./cmd/drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta", "gamma"},
	})
	f.must(err)
	db := pgload.Server{Name: "db", Dir: "/srv/db", Address: "10.77.0.51", Buffers: "4MB", Client: f.client}
	f.must(db.Start(t.Context(), f.Cluster, f.Workers[0]))
	f.clients, err = db.Count(t.Context(), 2, 250*time.Millisecond)
	f.must(err)
	defer f.clients.Stop()

	protect := []string{"protect", db.Name, "--every", "1h", "--to", "beta", "--offsite", bucket, "--offsite-every", "1s", "--offsite-keep", "1h"}
	if _, err := f.Drover(t.Context(), protect...); err == nil || !strings.Contains(err.Error(), "offsite.yaml") {
		t.Fatalf("without credentials: %v", err)
	}
	for _, w := range f.Workers {
		f.giveCredentials(w.Host)
	}
	f.drover(t, protect...)
	f.outlastsAnOutage()
	f.repairsDamage()
	f.readsFiles()
	f.recoversWithoutAPointHost()
	f.recoversOnANewMachine()
}

func (f *farField) outlastsAnOutage() {
	f.must(f.s3.Kill(f.t.Context()))
	after := f.point()
	f.health(true, `(?s)the oldest copy is that of db, \S+s old.*`+reason.OffsiteFailing+`|`+reason.OffsiteFailing+`.*that of db, \S+s old`)
	f.serveBucket()
	hosttest.Eventually(f.t, "the point of the outage arrives", func() bool {
		w, err := f.Workload(f.t.Context(), "db")
		return err == nil && w.Offsite.Newest.After(after)
	})
	f.health(false, reason.OffsiteFailing)
}

// repairsDamage takes away the largest pack. The newest point is then copied again, and the one before stays damaged.
func (f *farField) repairsDamage() {
	hosttest.Run(f.t, f.client, "sh", "-ec", "rm -r $(du -s /srv/s3/backups/drover/db/*/packs/* | sort -n | tail -1 | cut -f2)")
	if said, err := f.Drover(f.t.Context(), "points", "verify", "db", "--offsite"); err == nil || !strings.Contains(said, "DAMAGED") {
		f.t.Fatalf("it says %q: %v", said, err)
	}
	hosttest.Eventually(f.t, "the newest point is whole again", func() bool {
		var list api.PointList
		return f.JSON(f.t.Context(), &list, "points", "db") == nil && len(list.Offsite) == 2 && list.Offsite[0].Damage == ""
	})
	f.health(true, reason.OffsiteDamaged)
}

func (f *farField) readsFiles() {
	for _, how := range [][]string{nil, {"--offsite"}} {
		if said, err := f.Drover(f.t.Context(), append([]string{"points", "ls", "db:/srv/db"}, how...)...); !strings.Contains(said, "/srv/db/PG_VERSION\n") {
			f.t.Errorf("ls %v says %q: %v", how, said, err)
		}
	}
	f.drover(f.t, "points", "cp", "db:/srv/db/PG_VERSION", "/tmp/version", "--offsite")
	want, _ := os.ReadFile(f.Workers[0].Path("/srv/db/PG_VERSION"))
	if got, err := os.ReadFile(f.Coordinators[0].Path("/tmp/version")); err != nil || string(got) != string(want) {
		f.t.Errorf("the copy has %q, not %q: %v", got, want, err)
	}
}

func (f *farField) recoversWithoutAPointHost() {
	t := f.t
	for _, w := range f.Workers[:2] {
		f.must(w.Kill(t.Context()))
	}
	hosttest.Eventually(t, "both are silent", func() bool { return f.host(t, "alpha").State == "silent" && f.host(t, "beta").State == "silent" })
	recovery := []string{"recover", "db", "--off", "alpha", "--reason", "killed"}
	if _, err := f.Drover(t.Context(), recovery...); err == nil || !strings.Contains(err.Error(), "--point") {
		t.Fatalf("while the host with a newer point is silent: %v", err)
	}
	f.drover(t, append(recovery, "--point", "0s")...)
	f.must(f.clients.Verify(t.Context(), true))
}

// recoversOnANewMachine follows the manual on a machine with another zlib and another PostgreSQL.
func (f *farField) recoversOnANewMachine() {
	t := f.t
	key := hosttest.Run(t, f.Coordinators[0].Host, "sh", "-c", "cat $(find /root /etc/drover -name recovery.key)")
	for _, m := range slices.Concat(f.Workers[2:], f.Coordinators) {
		f.must(m.Kill(t.Context()))
	}
	vesta, err := f.Bed.Host(t.Context(), "vesta", host.Options{Address: "10.77.0.21/24", Systemd: true})
	f.must(err)
	source, err := rootfs.ModuleRoot()
	f.must(err)
	for from, to := range map[string]string{
		"packaging/sysusers.conf":                    "/usr/lib/sysusers.d/drover.conf",
		"configs/systemd/drover-coordinator.service": "/etc/systemd/system/drover-coordinator.service",
		"configs/systemd/drover-worker.service":      "/etc/systemd/system/drover-worker.service",
	} {
		text, err := os.ReadFile(filepath.Join(source, from))
		f.must(err)
		f.must(os.WriteFile(vesta.Path(to), text, 0o644))
	}
	hosttest.Install(t, "./cmd/drover", "/usr/local/bin/drover", vesta)
	hosttest.Shell(t, vesta, `systemd-sysusers drover.conf; mkdir -p /media/safe; echo 10.77.0.21 vesta >>/etc/hosts
for f in /usr/lib/*/libz.so.1.* /usr/lib/postgresql/*/bin/postgres; do cp -a $f $f.new; echo newer >>$f.new; mv $f.new $f; done`)
	f.must(os.WriteFile(vesta.Path("/media/safe/recovery.key"), []byte(key), 0o600))
	f.giveCredentials(vesta)

	const heading = "Everything is lost but the bucket and the recovery key"
	hosttest.Follow(t, "recovery.md", "Everything is lost but the bucket and the recovery key", vesta)
	f.must(f.clients.Verify(t.Context(), true))
	commands := strings.Split(strings.Join(hosttest.Commands(t, "recovery.md", heading), "\n"), "\n")
	if len(commands) != 3 {
		t.Fatalf("it takes %d commands", len(commands))
	}
	hosttest.Shell(t, vesta, commands[2]) // it can be repeated
}
