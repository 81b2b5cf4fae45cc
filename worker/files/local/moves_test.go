package local

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/testseed/property"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
)

func TestAReplacementGetsAllButTheHostsIdentity(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/etc/web/site", "ours", "/data/uploads/1", "photo", "/home/bob/.profile", "bob's", "/etc/sudoers.d/bob", "bob ALL",
		"/root/.ssh/authorized_keys", "old key\n", "/etc/aliases", "ours", "/etc/hostname", "old", "/etc/rc.local", "start", "/tmp/junk", "x")
	fresh.write("/etc/web/default", "the package's", "/root/.ssh/authorized_keys", "new key\n", "/etc/aliases", "theirs", "/etc/hostname", "new")
	old.run("web", "/etc/web")
	old.moveTo("web", fresh)
	fresh.has("/etc/web/site", "ours", "/etc/web/default", missing, "/data/uploads/1", "photo", "/home/bob/.profile", "bob's",
		"/etc/sudoers.d/bob", "bob ALL", "/root/.ssh/authorized_keys", "new key\nold key\n", "/etc/aliases", "ours",
		"/etc/hostname", "new", "/etc/rc.local", missing, "/tmp/junk", missing)
	if got, want := fresh.setAside(), map[string]string{"/etc/aliases": "theirs", "/etc/web/default": "the package's"}; !maps.Equal(got, want) {
		t.Errorf("it has set aside %q", got)
	}
}

func TestAHostWithServicesOfItsOwnGrantsNoLoginAndKeepsItsSettings(t *testing.T) {
	for name, makeBusy := range map[string]func(*localHost){
		"a workload": func(h *localHost) { h.run("db") },
		"an unmanaged service": func(h *localHost) {
			h.unmanaged = []workerapi.Service{{Name: "db.service", Kind: workerapi.ServiceUnit}}
		},
		"a workload that it has had": func(h *localHost) {
			h.run("db")
			h.moveTo("db", newHost(h.t, "third"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			old, busy := twoHosts(t)
			makeBusy(busy)
			old.write("/data/uploads/1", "photo", "/home/bob/.ssh/authorized_keys", "key", "/home/bob/.ssh/id", "secret", "/home/eve/.profile", "x",
				"/etc/sudoers.d/bob", "bob ALL", "/etc/sysctl.d/tuning.conf", "x")
			old.run("web", "/home/bob/.ssh")
			old.moveTo("web", busy)
			busy.has("/data/uploads/1", "photo", "/home/bob/.ssh/id", "secret", "/home/bob/.ssh/authorized_keys", missing,
				"/home/eve/.profile", missing, "/etc/sudoers.d/bob", missing, "/etc/sysctl.d/tuning.conf", missing)
		})
	}
}

func TestAConflictNeedsADecision(t *testing.T) {
	for _, c := range []struct {
		decision workerapi.LocalDecisions
		want     string
	}{{workerapi.LocalDecisions{Take: []string{"/data"}}, "ours"}, {workerapi.LocalDecisions{Stay: []string{"/data"}}, "theirs"}} {
		old, busy := twoHosts(t)
		old.write("/data/orders", "ours", "/srv/shared/a", "a")
		busy.write("/data/orders", "theirs", "/data/more", "theirs", "/srv/shared/b", "b")
		old.run("web")
		busy.run("db")
		_, err := old.begin("web", busy)
		if err == nil || !strings.Contains(err.Error(), "/data/orders differs") || !strings.Contains(errs.NextOf(err), "drover decide old --take /data") {
			t.Fatalf("the move is answered with %v; %s", err, errs.NextOf(err))
		}
		old.must(old.Decide(t.Context(), c.decision))
		old.restart()
		old.moveTo("web", busy)
		busy.has("/data/orders", c.want, "/data/more", "theirs", "/srv/shared/a", "a", "/srv/shared/b", "b")
	}
}

func TestALargeItemThatDiffersOnlyInItsTimesIsNoConflict(t *testing.T) {
	ours := strings.Repeat("a", 5<<20)
	for theirs, isEqual := range map[string]bool{ours: true, ours[1:] + "b": false} {
		old, busy := twoHosts(t)
		old.write("/usr/local/bin/tool", ours)
		busy.write("/usr/local/bin/tool", theirs)
		busy.must(os.Chtimes(busy.root+"/usr/local/bin/tool", time.Time{}, time.Unix(1, 0)))
		old.run("web")
		old.run("cache")
		busy.run("db")
		m, err := old.begin("web", busy)
		old.must(err)
		if _, err := m.tryPass(mirror.Running); (err == nil) != isEqual || !isEqual && !strings.Contains(errs.NextOf(err), "--stay /usr/local/bin/tool") {
			t.Fatalf("the first round ends with %v", err)
		}
		if busy.has("/usr/local/bin/tool", theirs); !isEqual {
			continue
		}
		m.commit()
		if m, err = old.begin("cache", busy); err != nil || len(m.picker.picked) > 0 {
			t.Errorf("the next move sends it again: %v", err)
		}
	}
}

func TestWhatAnotherServiceOfTheTargetUsesIsNotReplaced(t *testing.T) {
	old, busy := twoHosts(t)
	old.write("/etc/web/site", "ours")
	busy.write("/etc/web/site", "theirs")
	old.run("shop", "/etc/web")
	busy.run("blog", "/etc/web")
	if _, err := old.begin("shop", busy); err == nil || !strings.Contains(err.Error(), "blog uses this host's") {
		t.Errorf("the move is answered with %v", err)
	}
	busy.has("/etc/web/site", "theirs")
}

func TestWhatFollowsAnotherServiceGoesOnlyWithThat(t *testing.T) {
	old, fresh := twoHosts(t)
	third := newHost(t, "third")
	old.write("/etc/db/settings", "x", "/data/db/code", "x", "/data/other", "x")
	old.run("web")
	old.run("cache")
	old.run("db", "/etc/db", "/data/db")
	old.moveTo("web", fresh)
	fresh.has("/etc/db/settings", missing, "/data/db/code", missing, "/data/other", "x")
	old.moveTo("db", fresh)
	fresh.has("/etc/db/settings", "x", "/data/db/code", "x")
	old.moveTo("cache", third)
	third.has("/etc/db/settings", missing, "/data/other", "x")
}

func TestALargeAmountNeedsADecision(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/srv/backups/all", "", "/srv/notes", "x")
	f, err := os.OpenFile(old.root+"/srv/backups/all", os.O_WRONLY, 0)
	old.must(err)
	defer f.Close()
	old.must(unix.Fallocate(int(f.Fd()), 0, 0, maxBytes+1))
	old.run("web")
	if got := old.Undecided(); !slices.Equal(got, []string{"/srv/backups"}) {
		t.Errorf("undecided are %q", got)
	}
	if _, err := old.begin("web", fresh); !strings.Contains(errs.NextOf(err), "drover decide old --stay /srv/backups") {
		t.Fatalf("the move is answered with %v", err)
	}
	old.must(old.Decide(t.Context(), workerapi.LocalDecisions{Stay: []string{"/srv/backups"}}))
	old.moveTo("web", fresh)
	fresh.has("/srv/backups/all", missing, "/srv/notes", "x")
}

func TestChangesComeBackAndOlderFilesReplaceNoNewerOnes(t *testing.T) {
	alpha, beta := twoHosts(t)
	alpha.write("/data/list", "1", "/data/gone", "x", "/etc/once.conf", "x", "/srv/notes", "1")
	alpha.run("web")
	alpha.run("db")
	beta.run("own")
	alpha.moveTo("web", beta)
	beta.write("/data/list", "2")
	beta.must(os.Remove(beta.root + "/data/gone"))
	beta.must(os.Remove(beta.root + "/etc/once.conf"))
	alpha.write("/srv/notes", "2")
	alpha.moveTo("db", newHost(t, "third"))
	beta.moveTo("web", alpha)
	alpha.has("/data/list", "2", "/data/gone", missing, "/etc/once.conf", missing, "/srv/notes", "2")
	if got := alpha.setAside(); len(got) > 0 {
		t.Errorf("its own earlier versions are set aside: %q", got)
	}
}

func TestThePauseLooksOnlyAtWhatHasChanged(t *testing.T) {
	old, fresh := twoHosts(t)
	for i := range 200 {
		old.write(fmt.Sprintf("/srv/site/%d/%d", i/10, i), "x")
	}
	old.run("web")
	m, err := old.begin("web", fresh)
	old.must(err)
	m.pass(mirror.Running)
	for m.pass(mirror.Running) > 2 { // until their timestamps are old enough to be trusted
	}
	old.write("/srv/site/3/31", "changed", "/etc/new.conf", "new")
	if names := m.pass(mirror.Still); names > 30 {
		t.Errorf("it looks at %d names", names)
	}
	fresh.has("/srv/site/3/31", "changed", "/etc/new.conf", "new", "/srv/site/19/199", "x")
}

// change does something drawn to a few drawn paths. Many of these fail, as the removal of what is not there.
func change(t *rapid.T, root string) {
	path := rapid.Custom(func(t *rapid.T) string {
		top := rapid.SampledFrom([]string{"/data/", "/srv/", "/etc/", "/home/bob/"}).Draw(t, "top")
		return root + top + strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "\xff"}), 1, 3).Draw(t, "names"), "/")
	})
	at := path.Draw(t, "at")
	_ = os.MkdirAll(filepath.Dir(at), 0o755)
	switch rapid.IntRange(0, 9).Draw(t, "how") {
	case 0:
		_ = os.RemoveAll(at)
	case 1:
		_ = os.Rename(at, path.Draw(t, "to"))
	case 2:
		_ = os.Chmod(at, rapid.SampledFrom([]os.FileMode{0o700, 0o755}).Draw(t, "mode"))
	case 3:
		_ = os.Symlink("/nowhere/at/all", at)
	case 4:
		_ = os.Lchown(at, 1234, 0)
	case 5:
		_ = unix.Lsetxattr(at, "user.note", []byte(rapid.StringN(1, 1, -1).Draw(t, "value")), 0)
	default:
		_ = os.WriteFile(at, []byte(rapid.StringN(0, 3, -1).Draw(t, "text")), 0o644)
	}
}

func changes(t *rapid.T, h *localHost, most int) {
	for range rapid.IntRange(0, most).Draw(t, "changes") {
		change(t, h.root)
	}
}

// drawnMove returns a move that has made some passes between two hosts with drawn files, and what the target had before.
func drawnMove(t *rapid.T) (m *move, before map[string]string) {
	old, fresh := newHost(t, "old"), newHost(t, "new")
	for _, h := range []*localHost{old, fresh} {
		for _, dir := range []string{"/srv", "/etc", "/home/bob"} {
			h.must(os.MkdirAll(h.root+dir, 0o755))
		}
		changes(t, h, 8)
	}
	before = contentsOf(fresh.root)
	old.run("web", rapid.SliceOfN(rapid.SampledFrom([]string{"/data", "/data/a", "/srv/a", "/etc/b"}), 0, 2).Draw(t, "start")...)
	m, err := old.begin("web", fresh)
	old.must(err)
	m.sourceHad = contentsOf(old.root)
	for range rapid.IntRange(0, 2).Draw(t, "rounds") {
		m.pass(mirror.Running)
		changes(t, old, 4)
	}
	return m, before
}

func TestAfterAMoveTheTargetHasEachFileAsTheSourceHadItAndHasLostNone(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		m, before := drawnMove(t)
		m.commit()
		source, target, aside := contentsOf(m.from.root), contentsOf(m.to.root), m.to.setAside()
		for at, want := range source {
			if target[at] != want {
				t.Fatalf("%q is %s, want %s", at, target[at], want)
			}
		}
		for at, had := range before {
			_, isAside := aside[at]
			if isFile := strings.HasPrefix(had, "100"); isFile && target[at] != had && !isAside && m.sourceHad[at] != had {
				t.Fatalf("%q was %s, and is lost", at, had)
			}
		}
	})
}

func TestAfterARollbackTheTargetIsAsItWas(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		m, before := drawnMove(t)
		m.pass(mirror.Still)
		if rapid.Bool().Draw(t, "the worker dies") {
			m.to.restart()
		}
		m.rollBack()
		if diff := cmp.Diff(before, contentsOf(m.to.root)); diff != "" || len(m.to.setAside()) > 0 {
			t.Fatalf("it had (-), and has (+):\n%s\nset aside are %q", diff, m.to.setAside())
		}
	})
}

func TestARollbackSetsAsideWhatWasWrittenOnTheTarget(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/data/orders", "1")
	old.must(os.Chtimes(old.root+"/data/orders", time.Time{}, time.Unix(1e9, 0)))
	old.run("web")
	m, err := old.begin("web", fresh)
	old.must(err)
	m.pass(mirror.Still)
	fresh.write("/data/orders", "2")
	m.rollBack()
	if fresh.has("/data/orders", missing); fresh.setAside()["/data/orders"] != "2" {
		t.Errorf("set aside are %q", fresh.setAside())
	}
}

func TestOwnersGoByTheirNamesAndNoFileGoesToAStranger(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/etc/passwd", "app:x:500:0:::\nbob:x:1001:0:::\n", "/data/app", "x", "/data/bob", "x")
	fresh.write("/etc/passwd", "app:x:600:0:::\neve:x:1001:0:::\n")
	old.must(os.Chown(old.root+"/data/app", 500, 0))
	old.must(os.Chown(old.root+"/data/bob", 1001, 0))
	old.must(os.Link(old.root+"/data/app", old.root+"/data/same"))
	old.run("web")
	old.moveTo("web", fresh)
	var app, bob unix.Stat_t
	fresh.must(unix.Stat(fresh.root+"/data/app", &app))
	fresh.must(unix.Stat(fresh.root+"/data/bob", &bob))
	if app.Uid != 600 || app.Nlink != 2 || bob.Uid != 0 {
		t.Errorf("app's file is %d's with %d names, and bob's is %d's", app.Uid, app.Nlink, bob.Uid)
	}
}

// store takes a checkpoint of a workload's local files.
func (h *localHost) store(name string) Stored {
	ctx, r, copied := context.Background(), h.here.Store.Get(name), h.here.Store.Dir()+"/checkpoint"
	picker, sender := h.Storer(r), files.NewSender(h.here.Log)
	defer sender.Close()
	h.must(os.MkdirAll(copied, 0o700))
	h.must(picker.Sort(ctx, r))
	dir, err := picker.Dir(ctx, mirror.Still)
	h.must(err)
	open := func(mirror.Copy) (mirror.Volume, error) { return files.Dir{Host: copied}.OpenCopy() }
	h.must(files.Pipe(func(out io.Writer) error {
		_, err := sender.Pass(ctx, files.List{dir}, func() []int { return nil }, mirror.PassOptions{When: mirror.Still}, out)
		return err
	}, func(in io.Reader) error { return mirror.Apply(ctx, in, open) }))
	outline, _, err := picker.Stored()
	h.must(err)
	return Stored{Outline: outline, Open: files.Dir{Host: copied}.OpenCopy}
}

func TestARestoreBringsLocalFilesAndKeepsLaterEdits(t *testing.T) {
	old, busy := twoHosts(t)
	old.write("/data/orders", "3", "/etc/web/site", "saved", "/etc/web/edited", "saved", "/srv/notes", "ours")
	busy.write("/etc/web/site", "earlier", "/etc/web/edited", "later", "/srv/notes", "theirs")
	busy.must(os.Chtimes(busy.root+"/etc/web/edited", time.Time{}, time.Now().Add(time.Hour)))
	old.run("web", "/etc/web")
	busy.run("db")
	r := records.Record{Spec: old.here.Store.Get("web").Spec, State: workload.Running, Epoch: 2}
	notes, done, err := busy.Restore(t.Context(), r, nil, old.store("web"))
	busy.must(err)
	busy.must(busy.here.Store.Put(r))
	done()
	busy.has("/data/orders", "3", "/etc/web/site", "saved", "/etc/web/edited", "later", "/srv/notes", "theirs")
	if len(notes) != 1 || !strings.Contains(notes[0], "/etc/web/edited, /srv/notes") {
		t.Errorf("the notes are %q", notes)
	}
}

func TestTheListGivesEachItemAFateAndASumThatOtherHostsConfirm(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/etc/web/site", "x", "/etc/db/settings", "x", "/data/uploads", "x", "/data/private/key", "x", "/etc/rc.local", "x", "/etc/hostname", "x")
	old.run("web", "/etc/web")
	old.run("db", "/etc/db")
	old.must(old.Decide(t.Context(), workerapi.LocalDecisions{Stay: []string{"/data/private"}}))
	old.moveTo("web", fresh)
	items, err := old.Items(t.Context(), workerapi.LocalQuery{})
	old.must(err)
	var got []string
	for _, item := range items {
		there, err := fresh.Items(t.Context(), workerapi.LocalQuery{Paths: []string{item.Name}, Except: item.Except})
		fresh.must(err)
		got = append(got, fmt.Sprintf("%s %s %t", item.Name, item.Fate, len(there) == 1 && there[0].Sum == item.Sum))
	}
	want := []string{"/data unclaimed true", "/data/private left false", "/etc/db follows false", "/etc/rc.local unclaimed false", "/etc/web outdated true"}
	if !slices.Equal(got, want) {
		t.Errorf("the items, and whether the other host has them: %q", got)
	}
}

// A job that has come with the first service goes on writing, while the source offers its last version to the next.
func TestALaterMoveDoesNotBringAnOlderVersionBack(t *testing.T) {
	for name, between := range map[string]func(old *localHost){
		"the source's is as it left": func(*localHost) {},
		"the source's has changed":   func(old *localHost) { old.write("/home/ann/digest", "1 2 x") },
	} {
		t.Run(name, func(t *testing.T) {
			old, fresh := twoHosts(t)
			old.write("/home/ann/digest", "1")
			old.run("notes")
			old.run("web")
			m, err := old.begin("notes", fresh)
			old.must(err)
			m.pass(mirror.Running)
			old.write("/home/ann/digest", "1 2")
			m.commit()
			between(old)
			fresh.awaitLaterTimes()
			fresh.write("/home/ann/digest", "1 2 3")
			old.moveTo("web", fresh)
			fresh.has("/home/ann/digest", "1 2 3")
		})
	}
}

func TestSmallLogsAndTemporaryFilesComeAlongAndLargeOnesAreListed(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/var/log/billing.log", "x", "/var/tmp/drafts/1", "x", "/var/log/syslog", "x", "/var/log/huge.log", strings.Repeat("x", maxScratchBytes+1))
	old.run("web")
	old.moveTo("web", fresh)
	fresh.has("/var/log/billing.log", "x", "/var/tmp/drafts/1", "x", "/var/log/syslog", missing, "/var/log/huge.log", missing)
	items, err := old.Items(t.Context(), workerapi.LocalQuery{})
	if err != nil || !slices.ContainsFunc(items, func(item workerapi.LocalItem) bool { return item.Name == "/var/log/huge.log" }) {
		t.Errorf("the host lists %+v: %v", items, err)
	}
}

func TestAChangeThroughAnotherHardLinkIsSeen(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/opt/a/file", "1", "/data/b/other", "x")
	old.must(os.Link(old.root+"/opt/a/file", old.root+"/data/b/file"))
	old.run("web")
	old.write("/opt/a/file", "22")
	m, err := old.begin("web", fresh)
	old.must(err)
	m.pass(mirror.Running)
	old.write("/opt/a/file", "333")
	m.commit()
	fresh.has("/opt/a/file", "333", "/data/b/file", "333")
}

func TestACheckpointIsListedAndNotCopied(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/root/saved/monday/drover-manifest.json", "{}", "/root/saved/notes", "x")
	old.run("web")
	old.moveTo("web", fresh)
	fresh.has("/root/saved/monday/drover-manifest.json", missing, "/root/saved/notes", "x")
	items, err := old.Items(t.Context(), workerapi.LocalQuery{})
	if err != nil || !slices.ContainsFunc(items, func(item workerapi.LocalItem) bool { return item.Name == "/root/saved/monday" }) {
		t.Errorf("the host lists %+v: %v", items, err)
	}
}

func TestAMoveBackKnowsAnItemOfWhichAPartHasBecomeAnothers(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/data/a/page", "1", "/data/b/rows", "1")
	old.run("web")
	old.moveTo("web", fresh)
	fresh.run("db", "/data/b")
	fresh.write("/data/a/page", "2")
	fresh.moveTo("web", old)
	old.has("/data/a/page", "2", "/data/b/rows", "1")
}

// A host that a database has left has its package's empty one again, at the path by which the database opens its files.
func TestNoFileTakesThePlaceOfALinkToAVolume(t *testing.T) {
	for _, link := range []string{"/var/lib/db", "/var/lib/db/17"} {
		old, fresh := twoHosts(t)
		old.write("/var/lib/db/17/rows", "empty")
		old.run("web")
		old.run("db")
		old.moveTo("db", fresh)
		fresh.write("/srv/db/rows", "data", "/srv/db/17/rows", "data")
		fresh.must(os.RemoveAll(fresh.root + link))
		fresh.must(os.Symlink(fresh.root+"/srv/db", fresh.root+link))
		r := fresh.here.Store.Get("db")
		r.Spec.Volumes = []workload.Volume{{Host: fresh.root + "/srv/db"}}
		fresh.must(fresh.here.Store.Put(r))
		old.write("/var/lib/db/17/rows", "still empty")
		old.moveTo("web", fresh)
		fresh.has("/var/lib/db/17/rows", "data")
	}
}

func TestNoDirectoryIsRemovedAtWhichAServiceHasAVolumeMounted(t *testing.T) {
	old, fresh := twoHosts(t)
	mounts := func() {
		fresh.must(fresh.here.Store.Put(records.Record{
			Spec: workload.Spec{Name: "job", Kind: workload.Run, Volumes: []workload.Volume{{Host: "/srv/job", Inside: "/data"}}}, State: workload.Running, Epoch: 1,
		}))
	}
	isThere := func(after string) {
		t.Helper()
		if !files.Exists(fresh.root + "/data") {
			t.Fatalf("it has gone with %s", after)
		}
	}
	old.write("/data/file", "x")
	old.run("web")
	old.run("db")
	m, err := old.begin("web", fresh)
	old.must(err)
	m.pass(mirror.Running)
	mounts()
	m.rollBack()
	isThere("a rollback")

	old.moveTo("web", fresh)
	old.must(os.RemoveAll(old.root + "/data"))
	old.moveTo("db", fresh)
	isThere("the source's")
}
