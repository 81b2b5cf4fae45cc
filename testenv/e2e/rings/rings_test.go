package rings

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const address = "10.77.0.50"

var windingTime = flag.Duration("winding", 70*time.Second, "how long a failover is kept winding; the default outlasts its lease and the limit of a stalled restore")

// log is testenv/victims/uring in a cluster.
type log struct {
	*fixture.Cluster
	records int
}

func newLog(t *testing.T) *log {
	l := &log{Cluster: fixture.New(t, cluster.Options{Systemd: true})}
	l.Install(t, "./testenv/victims/uring")
	l.AddClient(t, "10.77.0.40/24")
	return l
}

// grows adds records, and fails unless the program has written all earlier ones.
func (l *log) grows(t *testing.T) {
	t.Helper()
	for range 5 {
		var number string
		fixture.Until(t, "it answers", func(ctx context.Context) (err error) {
			number, err = l.Client.Run(ctx, "nc", "-d", address, "7000")
			return err
		})
		if l.records++; strings.TrimSpace(number) != strconv.Itoa(l.records) {
			t.Fatalf("record %d has the number %q\n%s", l.records, number, l.Logs(t, "log", 10))
		}
	}
}

func TestAnIdleRingGoesOnAfterMovesACheckpointAndARecovery(t *testing.T) {
	const earlierRequests = "2000000"
	l := newLog(t)
	l.Do(t, "run", "log", "--host", "alpha", "--io-uring", "--address", address+"/24", "--volume", "/srv/log:/data", "--",
		"uring", "/data/log", "7000", earlierRequests)
	l.grows(t)
	fixture.Sh(t, l.Alpha.Host, "grep -q iou-wrk /proc/$(pgrep -x uring)/task/*/comm")
	for _, to := range []string{"beta", "alpha", "beta"} {
		t.Logf("to %s with a pause of %s", to, l.Move(t, "log", to).Blackout)
	}
	l.grows(t)
	if flags := fixture.Sh(t, l.Beta.Host, "grep -A40 io_uring /proc/$(pgrep -x uring)/smaps | grep -c 'VmFlags.* sh .* dc '"); flags != "4" {
		t.Errorf("%s of its 4 mappings have MADV_DONTFORK", flags)
	}

	l.Do(t, "checkpoint", "log", "--dir", "/srv/running")
	l.grows(t)
	l.Do(t, "checkpoint", "log", "--dir", "/srv/dead", "--final-state", "dead")
	l.Do(t, "restore", "log", "--host", "beta", "--dir", "/srv/dead")
	l.grows(t)

	l.Do(t, "protect", "log", "--every", "1h")
	fixture.Check(t, l.Beta.Kill(t.Context()))
	l.AwaitSilent(t, "beta")
	l.Do(t, "recover", "log", "--off", "beta", "--reason", "a power cut")
	l.grows(t)
}

func TestTheRingOfAHardenedUnitMovesOnlyWithoutWorkerThreads(t *testing.T) {
	l := newLog(t)
	fixture.Sh(t, l.Alpha.Host, fmt.Sprintf(`ip addr add %s/24 dev eth0
printf '%%s\n' '[Service]' 'ExecStart=/usr/local/bin/uring /var/lib/records/log 7000 1000' StateDirectory=records User=www-data \
	SystemCallFilter=@system-service ProtectSystem=strict >/etc/systemd/system/log.service
systemctl start log`, address))
	fixture.AwaitSh(t, l.Alpha.Host, "it listens", "ss -Hltn sport 7000 | grep -q .")
	l.Do(t, "adopt", "log", "--host", "alpha", "--unit", "log", "--address", address+"/24")
	l.Do(t, "prepare", "beta")
	l.Move(t, "log", "beta")
	l.grows(t)
	l.Refuses(t, errs.Refused, []string{"io_uring", "worker threads"}, "migrate", "log", "--to", "alpha")
	l.grows(t)
}

func TestAServiceHasPointsWithFilesOnlyWhileItsRingCannotMove(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true})
	fixture.Sh(t, c.Alpha.Host, `mkdir /srv/notes; cat >/usr/local/bin/notes <<'END'
#!/usr/bin/perl
use POSIX;
system "test -e /srv/notes/notes.pid || echo start >>/srv/notes/starts; echo $$ >/srv/notes/notes.pid";
$SIG{USR1} = sub { $ring = syscall(425, 4, my $p = "\0" x 9 . "\x10" . "\0" x 110) }; # IORING_SETUP_SINGLE_ISSUER
$SIG{USR2} = sub { POSIX::close($ring) };
sleep while 1;
END
chmod +x /usr/local/bin/notes
printf '[Service]\nExecStart=/usr/local/bin/notes\n' >/etc/systemd/system/notes.service; systemctl start notes`)
	fixture.AwaitSh(t, c.Alpha.Host, "it has started", "test -s /srv/notes/starts")
	c.Do(t, "adopt", "notes", "--host", "alpha", "--unit", "notes", "--volume", "/srv/notes")
	c.Do(t, "prepare", "beta")
	signal := func(name string) { fixture.Sh(t, c.Alpha.Host, "systemctl kill -s "+name+" notes") }
	awaitPoint := func(filesOnly bool) {
		since := time.Now()
		hosttest.Eventually(t, fmt.Sprint("a new point has only files: ", filesOnly), func() bool {
			return slices.ContainsFunc(c.Points(t, "notes").Points, func(p api.Point) bool {
				return p.Time.After(since) && (p.Contents.FilesOnly != "") == filesOnly
			})
		})
	}
	signal("USR1")
	if a := c.Refuses(t, errs.Refused, []string{"io_uring"}, "protect", "notes"); !strings.Contains(a.Complaint, "--accept files-only:notes") {
		t.Errorf("the refusal offers no points with files only: %s", a)
	}
	c.Do(t, "update", "notes", "--accept", "files-only:notes")
	c.Do(t, "protect", "notes", "--every", "1s")
	awaitPoint(true)
	signal("USR2")
	awaitPoint(false)
	signal("USR1")
	fixture.Sh(t, c.Alpha.Host, "echo late >/srv/notes/late")
	awaitPoint(true)

	fixture.Check(t, c.Alpha.Kill(t.Context()))
	c.AwaitSilent(t, "alpha")
	c.Do(t, "recover", "notes", "--off", "alpha", "--reason", "a power cut")
	fixture.AwaitSh(t, c.Beta.Host, "it has started afresh on its files, without its old pid file", `test "$(cat /srv/notes/starts /srv/notes/late | xargs)" = "start start late"`)
}

func TestAFailoverWaitsForALongWindingAndATrialDoesNot(t *testing.T) {
	const earlierRequests = "50000000"
	l := newLog(t)
	fixture.Sh(t, l.Alpha.Host, fmt.Sprintf(`ip addr add %s/24 dev eth0
printf '%%s\n' '[Service]' 'ExecStart=/usr/local/bin/uring /var/lib/records/log 7000 %s' StateDirectory=records ProtectSystem=strict \
	>/etc/systemd/system/log.service
systemctl start log`, address, earlierRequests))
	fixture.AwaitSh(t, l.Alpha.Host, "it listens", "ss -Hltn sport 7000 | grep -q .")
	l.Do(t, "adopt", "log", "--host", "alpha", "--unit", "log", "--address", address+"/24")
	l.Do(t, "prepare", "beta")
	l.grows(t)
	l.Do(t, "protect", "log", "--every", "1h", "--auto", "--lease", "20s")
	l.AwaitWorkload(t, "log", "it can fail over", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	ofTrial := keepersTime(t, l.Beta)

	fixture.Check(t, l.Alpha.Kill(t.Context()))
	fixture.AwaitSh(t, l.Beta.Host, "a keeper winds the ring", "for pid in $(cat "+keepers+"/cgroup.procs); do ls -l /proc/$pid/fd; done | grep -q io_uring")
	fixture.Sh(t, l.Beta.Host, "echo 1 >"+keepers+"/cgroup.freeze") // so it takes as long as billions of requests, without their load
	epoch := l.Workload(t, "log").Epoch
	time.Sleep(*windingTime) // no time limit may end the restore meanwhile
	if w := l.Workload(t, "log"); w.Status.State == workload.Running {
		t.Fatalf("it runs before its ring is wound: %+v", w.Recovery)
	}
	fixture.Sh(t, l.Beta.Host, "echo 0 >"+keepers+"/cgroup.freeze")
	l.grows(t)
	w := l.AwaitState(t, "log", workload.Running)
	if w.Epoch != epoch || w.Recovery.FilesOnly {
		t.Errorf("the first try, at epoch %s, has not brought it back: epoch %s, %+v", epoch, w.Epoch, w.Recovery)
	}
	ofFailover := keepersTime(t, l.Beta) - ofTrial
	t.Logf("the trial has taken %s of a CPU, and the failover %s", ofTrial, ofFailover)
	if ofTrial == 0 || ofTrial > ofFailover/2 {
		t.Error("want a trial that does not wind the ring")
	}
}

// keepers is the cgroup of the processes that wind rings.
const keepers = "/sys/fs/cgroup/drover/_keepers"

// keepersTime returns how much CPU time the keepers of a host have used.
func keepersTime(t *testing.T, m *cluster.Member) time.Duration {
	t.Helper()
	used, err := time.ParseDuration(fixture.Sh(t, m.Host, "sed -n 's/usage_usec //p' "+keepers+"/cpu.stat") + "us")
	fixture.Check(t, err)
	return used
}
