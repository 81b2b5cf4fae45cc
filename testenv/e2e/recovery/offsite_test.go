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

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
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

func (f *farField) serveBucket() {
	var err error
	f.s3, err = f.Client.Start(f.t.Context(), "minio", []string{"/usr/local/bin/minio", "server", "--quiet", "--address", "10.77.0.99:9000", "/srv/s3"},
		"MINIO_ROOT_USER=drover", "MINIO_ROOT_PASSWORD=only-for-this-test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on", "HOME=/root")
	fixture.Check(f.t, err)
	fixture.Dial(f.t, f.Client, "10.77.0.99:9000").Close()
}

func (f *farField) giveCredentials(to *host.Host) {
	fixture.Check(f.t, os.MkdirAll(to.Path("/etc/drover"), 0o755))
	fixture.Check(f.t, os.WriteFile(to.Path("/etc/drover/offsite.yaml"), []byte(credentials), 0o600))
}

// point has one more point taken, by a change of the protection. It has all that the clients have been told of.
func (f *farField) point() (after time.Time) {
	f.clients.Mark()
	after = time.Now()
	f.orders++
	f.Do(f.t, "protect", "db", "--detach", "--offsite-keep", strconv.Itoa(f.orders)+"d")
	return after
}

// TestADatabaseComesBackFromTheBucket has the bucket of a PostgreSQL fail and rot. Then it loses every host that has a
// point, and at last the whole cluster.
func TestADatabaseComesBackFromTheBucket(t *testing.T) {
	s3, err := rootfs.S3Server(t.Context(), t.Output())
	fixture.Check(t, err)
	f := &farField{field: field{Cluster: fixture.New(t, cluster.Options{Workers: three})}, t: t}
	fixture.Check(f.t, f.AddClient(t, "10.77.0.99/24").Install(s3, "/usr/local/bin/minio"))
	hosttest.Run(t, f.Client, "mkdir", "-p", "/srv/s3/backups")
	f.serveBucket()
	db := pgload.Server{Name: "db", Dir: "/srv/db", Address: "10.77.0.51", Buffers: "4MB", Client: f.Client}
	fixture.Check(f.t, db.Start(t.Context(), f.Cluster.Cluster, f.Workers[0]))
	f.clients, err = db.Count(t.Context(), 2, 250*time.Millisecond)
	fixture.Check(f.t, err)
	defer f.clients.Stop()

	protect := []string{"protect", db.Name, "--every", "1h", "--to", "beta", "--offsite", bucket, "--offsite-every", "1s", "--offsite-keep", "1h"}
	if _, err := f.Drover(t.Context(), protect...); err == nil || !strings.Contains(err.Error(), "offsite.yaml") {
		t.Fatalf("without credentials: %v", err)
	}
	for _, w := range f.Workers {
		f.giveCredentials(w.Host)
	}
	f.Do(t, protect...)
	f.outlastsAnOutage()
	f.repairsDamage()
	f.readsFiles()
	f.recoversWithoutAPointHost()
	f.recoversOnANewMachine()
}

func (f *farField) outlastsAnOutage() {
	fixture.Check(f.t, f.s3.Kill(f.t.Context()))
	after := f.point()
	f.AwaitProblem(f.t, reason.OffsiteFailing, "")
	if said := f.Ask(f.t, "health"); !regexp.MustCompile(`off-site: .*the oldest copy is that of db, \S+s old`).MatchString(said.Out) {
		f.t.Errorf("health does not say how old the copy is: %s", said)
	}
	f.serveBucket()
	f.AwaitWorkload(f.t, "db", "the point of the outage arrives", func(w api.Workload) bool {
		return w.Offsite.Newest.After(after)
	})
	f.AwaitNoProblem(f.t, reason.OffsiteFailing, "")
}

// repairsDamage takes away the largest pack. The newest point is then copied again, and the one before stays damaged.
func (f *farField) repairsDamage() {
	hosttest.Run(f.t, f.Client, "sh", "-ec", "rm -r $(du -s /srv/s3/backups/drover/db/*/packs/* | sort -n | tail -1 | cut -f2)")
	if said, err := f.Drover(f.t.Context(), "points", "verify", "db", "--offsite"); err == nil || !strings.Contains(said, "DAMAGED") {
		f.t.Fatalf("it says %q: %v", said, err)
	}
	fixture.Await(f.t, f.Cluster, "the newest point is whole again", fixture.Of((*client.Client).Points, "db"), func(list api.PointList) bool {
		return len(list.Offsite) == 2 && list.Offsite[0].Damage == ""
	})
	f.AwaitProblem(f.t, reason.OffsiteDamaged, "")
}

func (f *farField) readsFiles() {
	for _, how := range [][]string{nil, {"--offsite"}} {
		if said, err := f.Drover(f.t.Context(), append([]string{"points", "ls", "db:/srv/db"}, how...)...); !strings.Contains(said, "/srv/db/PG_VERSION\n") {
			f.t.Errorf("ls %v says %q: %v", how, said, err)
		}
	}
	f.Do(f.t, "points", "cp", "db:/srv/db/PG_VERSION", "/tmp/version", "--offsite")
	want, _ := os.ReadFile(f.Workers[0].Path("/srv/db/PG_VERSION"))
	if got, err := os.ReadFile(f.Coordinators[0].Path("/tmp/version")); err != nil || string(got) != string(want) {
		f.t.Errorf("the copy has %q, not %q: %v", got, want, err)
	}
}

func (f *farField) recoversWithoutAPointHost() {
	t := f.t
	for _, w := range f.Workers[:2] {
		fixture.Check(f.t, w.Kill(t.Context()))
	}
	f.AwaitSilent(t, "alpha")
	f.AwaitSilent(t, "beta")
	recovery := []string{"recover", "db", "--off", "alpha", "--reason", "killed"}
	if _, err := f.Drover(t.Context(), recovery...); err == nil || !strings.Contains(err.Error(), "--point") {
		t.Fatalf("while the host with a newer point is silent: %v", err)
	}
	f.Do(t, append(recovery, "--point", "0s")...)
	fixture.Check(f.t, f.clients.Verify(t.Context(), true))
}

// recoversOnANewMachine follows the manual on a machine with another zlib and another PostgreSQL.
func (f *farField) recoversOnANewMachine() {
	t := f.t
	key := hosttest.Run(t, f.Coordinators[0].Host, "sh", "-c", "cat $(find /root /etc/drover -name recovery.key)")
	for _, m := range slices.Concat(f.Workers[2:], f.Coordinators) {
		fixture.Check(f.t, m.Kill(t.Context()))
	}
	vesta, err := f.Bed.Host(t.Context(), "vesta", host.Options{Address: "10.77.0.21/24", Systemd: true})
	fixture.Check(f.t, err)
	source, err := rootfs.ModuleRoot()
	fixture.Check(f.t, err)
	for from, to := range map[string]string{
		"packaging/sysusers.conf":                    "/usr/lib/sysusers.d/drover.conf",
		"configs/systemd/drover-coordinator.service": "/etc/systemd/system/drover-coordinator.service",
		"configs/systemd/drover-worker.service":      "/etc/systemd/system/drover-worker.service",
	} {
		text, err := os.ReadFile(filepath.Join(source, from))
		fixture.Check(f.t, err)
		fixture.Check(f.t, os.WriteFile(vesta.Path(to), text, 0o644))
	}
	hosttest.Install(t, "./cmd/drover", "/usr/local/bin/drover", vesta)
	hosttest.Shell(t, vesta, `systemd-sysusers drover.conf; mkdir -p /media/safe; echo 10.77.0.21 vesta >>/etc/hosts
`+hosttest.Upgrade("newer", "/usr/lib/*/libz.so.1.* /usr/lib/postgresql/*/bin/postgres"))
	fixture.Check(f.t, os.WriteFile(vesta.Path("/media/safe/recovery.key"), []byte(key), 0o600))
	f.giveCredentials(vesta)

	const heading = "Everything is lost but the bucket and the recovery key"
	hosttest.Follow(t, "recovery.md", "Everything is lost but the bucket and the recovery key", vesta)
	fixture.Check(f.t, f.clients.Verify(t.Context(), true))
	commands := strings.Split(strings.Join(hosttest.Commands(t, "recovery.md", heading), "\n"), "\n")
	if len(commands) != 3 {
		t.Fatalf("it takes %d commands", len(commands))
	}
	hosttest.Shell(t, vesta, commands[2]) // it can be repeated
}
