package points

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/testenv/s3model"
	"drover/testenv/testseed"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// farBed is a bed whose host beta has copied a point to a bucket, with a file that all points share.
type farBed struct {
	*bed
	bucket              *s3model.Bucket
	target, credentials string
	orders              int
}

func newFarBed(t *testing.T, shared int) *farBed {
	on, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &farBed{bucket: s3model.Serve(on, "backups"), credentials: filepath.Join(t.TempDir(), "offsite.yaml")}
	t.Cleanup(func() { b.bucket.Close() })
	b.bed, b.target = newBed(t, "beta", "delta"), b.bucket.Target("drover")
	table := make([]byte, shared)
	testseed.Bytes(t).Read(table)
	if err := errors.Join(os.WriteFile(b.credentials, b.bucket.Credentials(), 0o600), os.WriteFile(b.volume+"/table", table, 0o600)); err != nil {
		t.Fatal(err)
	}
	for host, s := range b.stores {
		s.Host, s.Credentials = host, b.credentials
	}
	b.arrives(b.point())
	return b
}

// point has a point taken by a change of the order, and returns an instant before it. The rule keeps every point.
func (b *farBed) point() time.Time {
	b.t.Helper()
	b.idle("beta")
	b.orders++
	before, keep := time.Now(), retention.Rule{{For: time.Duration(b.orders) * time.Hour}}
	err := b.guard.Protect("db", workerapi.Protection{
		Epoch: 3, Every: time.Hour, Key: b.key, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}},
		Offsite: &workerapi.Offsite{Target: b.target, Every: time.Second, Keep: keep},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return before
}

func (b *farBed) reports(what string, f func(workerapi.OffsiteStatus) bool) {
	b.t.Helper()
	b.until(what, func() bool { return f(b.offsiteStatus("beta")) })
}

func isLock(o s3model.Object) bool { return strings.Contains(o.Key, "/locks/") }

// arrives waits until beta reports a later point and no failure, and is done with the bucket.
func (b *farBed) arrives(after time.Time) {
	b.t.Helper()
	b.reports("a point arrives", func(st workerapi.OffsiteStatus) bool {
		return st.Newest.After(after) && st.Error == "" && len(b.bucket.Objects(isLock)) == 0
	})
}

// round has beta check the bucket, as it does after a while without a new point. Later rounds follow after rest.
func (b *farBed) round(rest time.Duration) {
	s := b.store("beta")
	k := s.of("db")
	s.mu.Lock()
	defer s.mu.Unlock()
	k.uploader.rest = rest
	k.uploader.again()
}

func (b *farBed) restartBeta() {
	s := b.restart("beta", ":")
	s.Host, s.Credentials = "beta", b.credentials
}

func (b *farBed) verify() error {
	return b.store("beta").VerifyOffsite(b.t.Context(), "db", workerapi.PointRef{Target: b.target, Key: b.key}, unshown)
}

func (b *farBed) there() []workerapi.OffsitePoint {
	b.t.Helper()
	all, err := b.store("delta").OffsitePoints(b.t.Context(), "db", b.target)
	if err != nil {
		b.t.Fatal(err)
	}
	return all
}

// present chooses those of some objects that exist now.
func (b *farBed) present(which s3model.Choice) s3model.Choice {
	now := b.bucket.Objects(which)
	return func(o s3model.Object) bool { return slices.Contains(now, o) }
}

func TestANewOffsitePointUsesNoObjectThatCannotBeRead(t *testing.T) {
	for name, harm := range map[string]func(*farBed){
		"archived":             func(b *farBed) { b.bucket.Archive(s3model.Packs) },
		"archived and no sign": func(b *farBed) { b.bucket.ArchiveUnlisted(s3model.Packs) },
		"archived, all":        func(b *farBed) { b.bucket.Archive(nil) },
		"denied":               func(b *farBed) { b.bucket.Fail(s3model.Denied().Reading(b.present(s3model.Packs))) },
		"its point denied":     func(b *farBed) { b.bucket.Fail(s3model.Denied().Reading(b.present(s3model.Points))) },
		"a server's error":     func(b *farBed) { b.bucket.Fail(s3model.Broken().Reading(b.present(s3model.Packs))) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFarBed(t, 64<<10)
			harm(b)
			b.arrives(b.point())
			all := b.there()
			if st := b.offsiteStatus("beta"); len(all) != 2 || all[0].Damage != "" || all[1].Damage == "" || !strings.Contains(st.Damage, all[1].Dir) {
				t.Fatalf("the bucket has %+v, and beta reports %+v", all, st)
			}
			b.fetch("delta", all[0])
			b.bucket.Heal()
			b.round(0)
			b.reports("the older point counts again", func(st workerapi.OffsiteStatus) bool { return st.Damage == "" })
			b.fetch("delta", all[1])
		})
	}
}

func TestAnArchivedPointIsSentAgainThoughNoNewOneComes(t *testing.T) {
	b := newFarBed(t, 64<<10)
	b.round(10 * time.Millisecond)
	for range 2 { // the second time only the clock can begin the round
		old := b.bucket.ArchiveUnlisted(s3model.Packs)
		b.until("new packs replace the archived ones", func() bool {
			return !slices.ContainsFunc(b.bucket.Objects(s3model.Packs), func(o s3model.Object) bool { return slices.Contains(old, o) })
		})
	}
	b.fetch("delta", b.there()[0])
}

func TestAPointThatHasGoneFromTheBucketIsReportedUntilItIsSentAgain(t *testing.T) {
	b := newFarBed(t, 0)
	b.bucket.Lose(nil)
	b.round(0)
	b.reports("it has gone", func(st workerapi.OffsiteStatus) bool { return st.Damage != "" && st.Newest.IsZero() })
	if err := b.verify(); err != nil {
		t.Fatal(err)
	}
	b.reports("it is back", func(st workerapi.OffsiteStatus) bool { return st.Damage == "" && !st.Newest.IsZero() })
}

func TestAPointThatCannotBeReadAfterItsCopyDoesNotCountAndRemovesNone(t *testing.T) {
	b := newFarBed(t, 64<<10)
	b.bucket.Fail(s3model.Denied().Reading(s3model.Packs))
	after := b.point()
	b.reports("it fails", func(st workerapi.OffsiteStatus) bool { return st.Error != "" })
	if st := b.offsiteStatus("beta"); !st.Newest.IsZero() || len(b.there()) != 2 {
		t.Errorf("beta reports %+v, and the bucket has %+v", st, b.there())
	}
	b.bucket.Heal()
	b.arrives(after)
}

func TestAFailedVerificationStaysUntilAllIsRead(t *testing.T) {
	b := newFarBed(t, 1<<20)
	b.bucket.Fail(s3model.Fault{Status: 403, Code: "AccessDenied"})
	if err := b.verify(); err == nil {
		t.Fatal("it succeeds")
	}
	b.unprotect()
	b.restartBeta()
	if st := b.offsiteStatus("beta"); st.Error == "" || !st.Unchecked {
		t.Fatalf("after a restart beta reports %+v", st)
	}
	b.bucket.Heal()
	read := b.bucket.Sent()
	b.arrives(b.point())
	if read = b.bucket.Sent() - read; read < 1<<20 || b.offsiteStatus("beta").Unchecked {
		t.Errorf("after reading %d bytes beta reports %+v", read, b.offsiteStatus("beta"))
	}
}

func TestAHostThatGetsNoMorePointsKeepsWhatAVerificationFinds(t *testing.T) {
	b := newFarBed(t, 64<<10)
	b.unprotect()
	b.restartBeta()
	b.bucket.Fail(s3model.Denied())
	if err := b.verify(); err == nil || b.offsiteStatus("beta").Error == "" {
		t.Fatalf("%v, and beta reports %+v", err, b.offsiteStatus("beta"))
	}
	b.bucket.Heal()
	b.bucket.Archive(s3model.Packs)
	err := b.verify()
	b.restartBeta()
	if st := b.offsiteStatus("beta"); err != nil || st.Error != "" || st.Damage == "" || !st.Newest.IsZero() {
		t.Fatalf("%v, and beta reports %+v", err, st)
	}
	p := b.there()[0]
	if err := b.store("delta").FetchPoint(t.Context(), "db", workerapi.PointRef{Target: b.target, Dir: p.Dir, Key: b.key}, unshown); !strings.Contains(workerapi.DamageIn(err), "archived") {
		t.Errorf("a fetch says %v", err)
	}
	b.bucket.Heal()
	if err, st := b.verify(), b.offsiteStatus("beta"); err != nil || st.Damage != "" || !st.Newest.Equal(p.Time) {
		t.Errorf("%v, and beta reports %+v", err, st)
	}
}

func TestAFetchThatIsThrottledKeepsWhatItHas(t *testing.T) {
	const size = 40 << 20 // more than a reader asks for at once
	b := newFarBed(t, size)
	delta, from := b.store("delta"), workerapi.PointRef{Target: b.target, Dir: b.there()[0].Dir, Key: b.key}
	err := delta.FetchPoint(t.Context(), "db", from, func(workerapi.Copied) error {
		b.bucket.Fail(s3model.Throttled())
		return nil
	})
	if errs.KindOf(err) != errs.Unavailable {
		t.Fatalf("it says %v", err)
	}
	b.bucket.Heal()
	read := b.bucket.Sent()
	err = delta.FetchPoint(t.Context(), "db", from, unshown)
	if read = b.bucket.Sent() - read; err != nil || read > size-repository.MostPack/4 {
		t.Errorf("the second fetch reads %d bytes: %v", read, err)
	}
}

func TestAFailedReadingOfAPointOnAHostStaysUntilOneSucceeds(t *testing.T) {
	b, target := newBed(t, "beta"), t.TempDir()
	b.copyTo(target, time.Time{}, "beta") // which packs the point
	b.copied(target)
	b.unprotect()
	dir := b.store("beta").dir + "/db"
	sh(t, dir, "mv repository ../.aside; ln -s repository repository") // an error that says nothing of the content
	if _, err := b.store("beta").Verify(t.Context(), "db", b.key); err == nil {
		t.Fatal("it succeeds")
	}
	s := b.restart("beta", ":")
	if sum := s.Summary()[0]; sum.Unread == "" || !sum.Overdue {
		t.Fatalf("after a restart it reports %+v", sum)
	}
	sh(t, dir, "rm repository; mv ../.aside repository")
	s.KeepVerifying(time.Second, 1)
	if err := s.Unlock("db", b.key); err != nil {
		t.Fatal(err)
	}
	b.until("a reading succeeds", func() bool { return s.Summary()[0].Unread == "" && !s.Summary()[0].Overdue })
}
