package points

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
	"drover/internal/model/safety"
	"drover/testenv/testseed/property"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/repository"
)

// copyTo has one point taken, which the hosts copy to a target.
func (b *bed) copyTo(target string, branch time.Time, hosts ...string) {
	b.t.Helper()
	order := workerapi.Protection{Epoch: 3, Every: time.Hour, Key: b.key, Branch: branch, Offsite: &workerapi.Offsite{Target: target, Every: time.Hour}}
	for _, host := range hosts {
		b.store(host).Host = host
		order.To = append(order.To, workerapi.PointHost{Peer: workerapi.Peer{Host: host}})
	}
	if err := b.guard.Protect("db", order); err != nil {
		b.t.Fatal(err)
	}
}

func (b *bed) offsiteStatus(host string) (st workerapi.OffsiteStatus) {
	for _, k := range b.store(host).Summary() {
		st = k.Offsite
	}
	return st
}

// copied waits until beta has copied a point and is done with the target, and returns the points there.
func (b *bed) copied(target string) []workerapi.OffsitePoint {
	b.t.Helper()
	b.until("the point is there", func() bool {
		arrived := !b.offsiteStatus("beta").Newest.IsZero()
		locks, _ := filepath.Glob(target + "/db/locks/*")
		return arrived && len(locks) == 0
	})
	all, err := b.store("beta").OffsitePoints(b.t.Context(), "db", target)
	if err != nil {
		b.t.Fatal(err)
	}
	return all
}

func unshown(workerapi.Copied) error { return nil }

// inventory is a repository.Sink that describes a tree.
type inventory []string

func (v *inventory) Entry(e *repository.Entry) error {
	e.Atime = 0
	if e.Path != "." && e.Path != memoryDir { // the store's own files change their times
		*v = append(*v, fmt.Sprintf("%+v", *e))
	}
	return nil
}

func (v *inventory) Data(at int64, data []byte) error {
	for block := range slices.Chunk(data, atrest.BlockSize) {
		*v, at = append(*v, fmt.Sprintf("%d: %x", at, sha256.Sum256(block))), at+atrest.BlockSize
	}
	return nil
}

// inventoryOf describes a point as a restore finds it.
func (b *bed) inventoryOf(host string) string {
	b.t.Helper()
	dir, release, err := b.store(host).Use(b.store(host).Points("db")[0].Dir, b.key)
	if err != nil {
		b.t.Fatal(err)
	}
	defer release()
	var all inventory
	key, err := KeyFor(dir, b.key)
	if err = errors.Join(err, contentOf(dir, key).Walk(b.t.Context(), repository.Query{Content: true}, &all)); err != nil {
		b.t.Fatal(err)
	}
	return strings.Join(all, "\n")
}

// fetch has a host fetch an off-site point.
func (b *bed) fetch(host string, p workerapi.OffsitePoint) {
	b.t.Helper()
	if err := b.store(host).FetchPoint(b.t.Context(), "db", workerapi.PointRef{Target: p.Target, Dir: p.Dir, Key: b.key}, unshown); err != nil {
		b.t.Fatal(err)
	}
}

func TestAContainersLayerAndAServicesFilesComeBackFromOffsite(t *testing.T) {
	b, target := newBed(t, "beta", "delta"), t.TempDir()
	b.about = mirror.Layer
	in := func(name string) string { return filepath.Join(b.volume, name) }
	bindsPorts := append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)
	err := errors.Join(
		unix.Mknod(in("whiteout"), unix.S_IFCHR, 0), os.Link(in("whiteout"), in("same whiteout")),
		os.Mkdir(in("opaque"), 0o755), unix.Setxattr(in("opaque"), "trusted.overlay.opaque", []byte("y"), 0),
		os.WriteFile(in("opaque/server"), []byte("program"), 0o755), os.Chown(in("opaque/server"), 100_000, 100_001),
		unix.Chmod(in("opaque/server"), 0o6755), unix.Setxattr(in("opaque/server"), "security.capability", bindsPorts, 0),
		os.WriteFile(in(stateFile), nil, 0o600), unix.Setxattr(in(stateFile), "trusted.overlay.metacopy", nil, 0),
		os.Symlink("/etc/systemd/system/db.service", in("wants")), unix.Lsetxattr(in("wants"), "security.label", []byte{0, 0xfb}, 0),
	)
	if err != nil {
		t.Fatal(err)
	}
	b.copyTo(target, time.Time{}, "beta")
	b.fetch("delta", b.copied(target)[0])
	want, got := b.inventoryOf("beta"), b.inventoryOf("delta")
	if got != want {
		t.Errorf("it was\n%s\nand is\n%s", want, got)
	}
	for _, part := range []string{"Same:files/volume-0/same whiteout", "Device:255", "overlay.opaque", "overlay.metacopy", "security.label", "security.capability", "UID:100000"} {
		if !strings.Contains(got, part) {
			t.Errorf("%s is missing in\n%s", part, got)
		}
	}
}

func TestAClusterThatHasTakenOverRemovesNoOffsitePointOfTheFirst(t *testing.T) {
	first, second, target := newBed(t, "beta"), newBed(t, "beta"), t.TempDir()
	first.copyTo(target, time.Time{}, "beta")
	own, branch := first.copied(target)[0], time.Now().UTC()
	second.key = first.key
	second.copyTo(target, branch, "beta") // its rule keeps only the newest
	if all := second.copied(target); len(all) != 2 || !all[0].Branch.Equal(branch) || all[1].Dir != own.Dir || all[1].Damage != "" {
		t.Errorf("the target has %+v", all)
	}
}

func TestThePointThatBringsANewTargetGoesThere(t *testing.T) {
	b, target := newBed(t, "beta"), t.TempDir()
	b.protect(time.Hour, nil, "beta")
	b.until("there is a point", func() bool { return len(b.store("beta").Points("db")) > 0 })
	b.idle("beta")
	changed := time.Now()
	b.copyTo(target, time.Time{}, "beta")
	if all := b.copied(target); len(all) != 1 || all[0].Time.Before(changed) {
		t.Errorf("after a change at %s the target has %+v", changed, all)
	}
}

func TestOffsiteDamageIsReportedAndRepaired(t *testing.T) {
	b, target := newBed(t, "beta", "delta"), t.TempDir()
	b.copyTo(target, time.Time{}, "beta")
	p := b.copied(target)[0]
	packs, _ := filepath.Glob(target + "/db/*/packs/*")
	lock := target + "/db/locks/gamma" // holds the repair up
	if err := errors.Join(os.Truncate(packs[0], 100), os.WriteFile(lock, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	err := b.store("beta").VerifyOffsite(t.Context(), "db", workerapi.PointRef{Target: target, Key: b.key}, unshown)
	if st := b.offsiteStatus("beta"); err != nil || !strings.Contains(st.Damage, p.Dir) {
		t.Fatalf("it reports %+v: %v", st, err)
	}
	os.Remove(lock)
	b.until("the damage is repaired", func() bool { return b.offsiteStatus("beta").Damage == "" })
	b.fetch("delta", p)
	b.hasAll("delta", map[time.Time]string{p.Time.UTC(): "point 1"})
}

// testdata/repository-1 is what the first release with off-site points has written. It must never be made again.
func TestTheFirstFormatOfRepositoriesIsRead(t *testing.T) {
	b, target := newBed(t, "delta"), t.TempDir()
	b.key = make(keyring.Secret, keyring.SecretSize)
	if err := os.CopyFS(target, os.DirFS("testdata/repository-1")); err != nil {
		t.Fatal(err)
	}
	all, err := b.store("delta").OffsitePoints(t.Context(), "", target)
	if err != nil || len(all) != 1 || all[0].Workload != "db" || all[0].Source != "alpha" || all[0].Epoch != 3 || all[0].Branch.Year() != 2026 {
		t.Fatalf("it lists %+v: %v", all, err)
	}
	b.fetch("delta", all[0])
	b.hasAll("delta", map[time.Time]string{all[0].Time.UTC(): "point 2"})
	got, patched := b.inventoryOf("delta"), fmt.Sprintf("4096: %x", sha256.Sum256([]byte("patched"+strings.Repeat("a", 4089))))
	for _, part := range []string{patched, "Mode:33184 UID:7 GID:8 Mtime:9000000000", "Same:files/volume-0/first", "Link:first", "Device:259", "trusted.note:[1 2]"} {
		if !strings.Contains(got, part) {
			t.Errorf("%s is missing in\n%s", part, got)
		}
	}
}

func TestPointsGoOffsiteAfterAnOutageAndComeBackOnAnotherHost(t *testing.T) {
	b := newBed(t, "beta", "gamma", "delta")
	target := filepath.Join(t.TempDir(), "far")
	b.copyTo(target, time.Time{}, "beta", "gamma")
	status := b.offsiteStatus
	b.until("the outage is reported", func() bool { return status("beta").Error != "" })
	if err := os.Mkdir(target, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"beta", "gamma"} {
		b.until("the point is there", func() bool { return !status(host).Newest.IsZero() && status(host).Error == "" })
	}
	b.unprotect()
	delta := b.store("delta")
	all, err := delta.OffsitePoints(t.Context(), "", target)
	if err = errors.Join(err, b.store("beta").Drop(t.Context(), "db")); err != nil || len(all) != 1 || !all[0].Time.Equal(status("gamma").Newest) {
		t.Fatalf("it lists %+v: %v", all, err)
	}
	from := workerapi.PointRef{Target: target, Dir: all[0].Dir}
	if err := delta.FetchPoint(t.Context(), "db", from, unshown); err == nil || len(delta.Points("db")) > 0 {
		t.Errorf("a fetch without the key says %v", err)
	}
	from.Key = b.key
	for range 2 {
		if err := delta.FetchPoint(t.Context(), "db", from, unshown); err != nil {
			t.Fatal(err)
		}
	}
	b.hasAll("delta", map[time.Time]string{all[0].Time.UTC(): "point 1"})
	if st := status("delta"); st.Target != target || !st.Newest.Equal(all[0].Time) {
		t.Errorf("the host that has fetched it reports %+v", st)
	}
}

func TestOffsitePointsGoOnlyByTheirRule(t *testing.T) {
	now := time.Date(2030, 1, 30, 12, 30, 0, 0, time.UTC)
	point := func(name string, epoch migration.Epoch, age time.Duration, damage string) workerapi.Point {
		return workerapi.Point{Dir: name, Epoch: epoch, Time: now.Add(-age), Damage: damage}
	}
	const day = 24 * time.Hour
	older := []workerapi.Point{
		point("long replaced", 1, 20*day, ""), point("early", 2, 10*day, ""), point("last of its epoch", 2, 9*day, ""),
		point("intact", 3, 70*time.Minute, ""), point("damaged", 3, time.Hour, "a pack"), point("same hour", 3, time.Minute, ""),
	}
	for rule, want := range map[string][]string{
		"2x1h": {"long replaced", "early", "same hour"},
		"30d":  nil,
		"":     {"long replaced", "early", "intact", "damaged", "same hour"},
	} {
		keep, _ := retention.Parse(rule)
		var gone []string
		for _, p := range expiredOffsite(older, point("newest", 3, 0, ""), keep, now) {
			gone = append(gone, p.Dir)
		}
		if !slices.Equal(gone, want) {
			t.Errorf("%q removes %q", rule, gone)
		}
	}
}

func TestTheLastOffsitePointOfATreeOutlivesItsSuccessorsFirst(t *testing.T) {
	now := time.Date(2030, 1, 30, 12, 30, 0, 0, time.UTC)
	point := func(name string, started, age time.Duration) workerapi.Point {
		return workerapi.Point{Dir: name, Epoch: 3, Started: now.Add(-started), Time: now.Add(-age)}
	}
	older := []workerapi.Point{point("early", time.Hour, 20*time.Minute), point("before the crash", time.Hour, 10*time.Minute)}
	if gone := expiredOffsite(older, point("empty", time.Minute, 0), nil, now); len(gone) != 1 || gone[0].Dir != "early" {
		t.Errorf("%+v go", gone)
	}
}

func TestOneWrongClockRemovesNoPoint(t *testing.T) {
	now := time.Date(2030, 1, 30, 12, 30, 0, 0, time.UTC)
	const year = 365 * 24 * time.Hour
	for what, c := range map[string]struct {
		rule  string
		times []time.Duration // from now, in the points' order
		clock time.Duration
	}{
		"the source's is ahead":       {"1d", []time.Duration{-2 * time.Hour, -time.Hour, year}, 0},
		"the storing host's is ahead": {"1d", []time.Duration{-2 * time.Hour, -time.Hour, 0}, year},
		"the source's was ahead":      {"2x1h", []time.Duration{year, year + time.Hour, -time.Hour, 0}, 0},
	} {
		var all []workerapi.Point
		for i, d := range c.times {
			all = append(all, workerapi.Point{Number: uint64(i + 1), Time: now.Add(d)})
		}
		keep, _ := retention.Parse(c.rule)
		if gone := expired(all, keep, now.Add(c.clock)); len(gone) > 0 {
			t.Errorf("%s: %+v go", what, gone)
		}
	}
}

func TestDrawnOffsitePointsGoSafely(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
		clock := func() time.Time { return start.Add(time.Duration(rapid.IntRange(0, 100).Draw(t, "hour")) * time.Hour) }
		var all []workerapi.Point
		var facts []safety.Point
		epoch := 1
		for i := range rapid.IntRange(1, 8).Draw(t, "points") {
			epoch += rapid.IntRange(0, 1).Draw(t, "move")
			branch := rapid.IntRange(0, 1).Draw(t, "branch")
			all = append(all, workerapi.Point{Dir: fmt.Sprint(i), Epoch: migration.Epoch(epoch), Number: uint64(i + 1), Time: clock(), Branch: time.Unix(int64(branch), 0)})
			facts = append(facts, safety.Point{Made: i, Whole: true, Epoch: uint64(epoch), Branch: branch})
		}
		copied := rapid.IntRange(0, len(all)-1).Draw(t, "copied")
		keep, _ := retention.Parse(rapid.SampledFrom([]string{"", "1h", "2x1h", "1x1d"}).Draw(t, "rule"))
		gone := expiredOffsite(all, all[copied], keep, clock())
		left := slices.DeleteFunc(slices.Clone(facts), func(p safety.Point) bool {
			return slices.ContainsFunc(gone, func(q workerapi.Point) bool { return q.Dir == all[p.Made].Dir })
		})
		if err := errors.Join(safety.OffsiteRemovesOwn(facts, left, facts[copied]), safety.LastOutlives(facts, left, lastStays)); err != nil {
			t.Fatal(err)
		}
	})
}
