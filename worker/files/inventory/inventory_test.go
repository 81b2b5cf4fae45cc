package inventory

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
)

// host is a directory that stands for a host's files.
type host struct {
	testing.TB
	root string
	*Inventory
	uses []Use
}

func newHost(tb testing.TB, root string) *host {
	h := &host{TB: tb, root: root}
	h.Inventory = Open(Config{Root: root, Log: slog.New(slog.DiscardHandler), OnUse: func(u Use) { h.uses = append(h.uses, u) }})
	if h.watch == nil {
		tb.Fatal("this test needs fanotify, and so root")
	}
	return h
}

func hostFor(t *testing.T) *host {
	h := newHost(t, t.TempDir())
	t.Cleanup(h.Close)
	return h
}

func (h *host) must(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

func (h *host) write(file, text string) {
	h.Helper()
	h.must(os.MkdirAll(filepath.Dir(h.root+file), 0o755))
	h.must(os.WriteFile(h.root+file, []byte(text), 0o644))
}

func (h *host) items() []Item {
	h.Helper()
	h.must(h.Refresh(h.Context(), Paths{}))
	return h.Items(0, Paths{})
}

// local returns the items that have local files, each with their number.
func (h *host) local() (all []string) {
	for _, item := range h.items() {
		if item.Names > 0 {
			all = append(all, fmt.Sprint(item.Path, " ", item.Files))
		}
	}
	return all
}

// sumOfA is the MD5 sum of "a".
const sumOfA = "0cc175b9c0f1b6a831c399e269772661"

// install makes a package web, all of whose files contain "a".
func (h *host) install() {
	h.write("/etc/web/web.conf", "a")
	h.write("/etc/web/other.conf", "a")
	h.write("/usr/bin/web", "a")
	h.write("/usr/share/web/page", "a")
	h.must(os.MkdirAll(h.root+"/var/lib/web", 0o755))
	h.write("/var/lib/dpkg/info/web.md5sums", sumOfA+"  usr/bin/web\n"+sumOfA+"  usr/share/web/page\n")
	h.write("/var/lib/dpkg/info/web.list", "/etc\n/etc/web\n/etc/web/web.conf\n/etc/web/other.conf\n/usr\n/usr/bin\n/usr/bin/web\n"+
		"/usr/share\n/usr/share/web\n/usr/share/web/page\n/var\n/var/lib\n/var/lib/web\n")
	h.write("/var/lib/dpkg/status", "Package: web\nStatus: install ok installed\nConffiles:\n /etc/web/web.conf "+sumOfA+"\n /etc/web/other.conf "+sumOfA+"\n")
}

func TestTheInventoryHasWhatNoPackageHasInstalledSo(t *testing.T) {
	h := hostFor(t)
	h.install()
	for _, own := range []string{"/etc/hostname", "/etc/ssh/ssh_host_rsa_key", "/etc/cron.d/backup", "/usr/share/web/__pycache__/x.pyc", "/srv/db.drover-moved/x"} {
		h.write(own, "the host's own")
	}
	if got := h.local(); !slices.Equal(got, []string{"/etc/ssh 0", "/srv 0"}) {
		t.Errorf("a fresh host has %q", got)
	}

	h.write("/etc/web/web.conf", "edited")
	h.must(os.Remove(h.root + "/etc/web/other.conf"))
	h.write("/usr/share/web/plugins/one", "x")
	h.write("/usr/bin/web", "patched")
	h.must(os.Chtimes(h.root+"/usr/bin/web", time.Time{}, time.Now().Add(time.Hour)))
	h.write("/var/lib/web/uploads/1", "x")
	h.write("/var/lib/web/uploads/2", "x")
	h.write("/home/bob/mail/inbox", "x")
	h.write("/data/a/b/c", "x")
	want := []string{"/data 1", "/etc/ssh 0", "/etc/web 1", "/home/bob/mail 1", "/srv 0", "/usr/bin/web 1", "/usr/share/web 1", "/var/lib/web 2"}
	if got := h.local(); !slices.Equal(got, want) {
		t.Errorf("it has %q, want %q", got, want)
	}
	if _, removed := h.Conffiles(); !slices.Equal(removed.All(), []Path{"/etc/web/other.conf"}) {
		t.Errorf("removed are %q", removed.All())
	}
	for file, want := range map[string]bool{"/usr/share/web/page": true, "/usr/share/web/plugins/one": false, "/etc/web/web.conf": false} {
		if h.Omits(file) != want {
			t.Errorf("a copy omits %s: %t", file, !want)
		}
	}
}

func TestEachPathHasAClassAndAnItem(t *testing.T) {
	for _, c := range []struct {
		file  string
		class Class
		item  string
	}{
		{"/etc/nginx/sites-enabled/shop", Ordinary, "/etc/nginx"},
		{"/etc/postgresql/17/main/pg_hba.conf", Ordinary, "/etc/postgresql/17/main"},
		{"/etc/sysctl.d/90-db.conf", System, "/etc/sysctl.d/90-db.conf"},
		{"/etc/pam.d/common-auth", Bound, "/etc/pam.d/common-auth"},
		{"/etc/cron.d/backup", Identity, "/etc/cron.d/backup"},
		{"/etc/systemd/system/shop.service", System, "/etc/systemd/system/shop.service"},
		{"/etc/systemd/system/shop.service.d/zz-drover.conf", Identity, "/etc/systemd/system/shop.service.d"},
		{"/etc/systemd/system/multi-user.target.wants/shop.service", Identity, "/etc/systemd/system/multi-user.target.wants"},
		{"/etc/systemd/network/10-eth.network", Identity, "/etc/systemd/network"},
		{"/etc/ssh/sshd_config", Access, "/etc/ssh"},
		{"/etc/security/limits.d/db.conf", System, "/etc/security/limits.d"},
		{"/home/bob/.ssh/id_ed25519", Personal, "/home/bob/.ssh"},
		{"/home/bob/.cache/pip", Scratch, "/home/bob/.cache"},
		{"/var/lib/docker/overlay2/x", Identity, "/var/lib/docker/overlay2"},
		{"/var/lib/docker/volumes/db/_data/x", Bound, "/var/lib/docker/volumes/db"},
		{"/var/lib/docker/volumes/metadata.db", Identity, "/var/lib/docker/volumes/metadata.db"},
		{"/var/lib/docker/volumes", Ordinary, ""},
		{"/opt/app/__pycache__/x.pyc", Ordinary, "/opt/app"},
	} {
		if class, item := ClassOf(c.file), ItemOf(c.file); class != c.class || item != c.item {
			t.Errorf("%s is %q in %q, want %q in %q", c.file, class, item, c.class, c.item)
		}
	}
}

// change does something drawn to a few drawn paths. Many of these fail, as the removal of what is not there.
func change(t *rapid.T, root string) {
	path := rapid.Custom(func(t *rapid.T) string {
		top := rapid.SampledFrom([]string{"/", "/srv/", "/etc/", "/home/bob/"}).Draw(t, "top")
		return root + top + strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "\xff"}), 1, 3).Draw(t, "names"), "/")
	})
	at := path.Draw(t, "at")
	_ = os.MkdirAll(filepath.Dir(at), 0o755)
	switch rapid.IntRange(0, 5).Draw(t, "how") {
	case 0:
		_ = os.RemoveAll(at)
	case 1:
		_ = os.Rename(at, path.Draw(t, "to"))
	case 2:
		_ = os.Chmod(at, rapid.SampledFrom([]os.FileMode{0o700, 0o755}).Draw(t, "mode"))
	case 3:
		_ = os.Symlink("nowhere", at)
	default:
		_ = os.WriteFile(at, []byte(rapid.StringN(0, 3, -1).Draw(t, "text")), 0o644)
	}
}

func followsChanges(t *testing.T, base string) {
	property.Check(t, func(r *rapid.T) {
		root, err := os.MkdirTemp(base, "")
		if err != nil {
			r.Fatal(err)
		}
		watched := newHost(t, root)
		defer watched.Close()
		sums := func(h *host) (all []string) {
			for _, item := range h.items() {
				sum, _ := h.Sum(item)
				all = append(all, fmt.Sprintf("%q %s", item.Path, sum))
			}
			return all
		}
		for range rapid.IntRange(1, 4).Draw(r, "looks") {
			sums(watched)
			for range rapid.IntRange(1, 6).Draw(r, "changes") {
				change(r, root)
			}
		}
		fresh := newHost(t, root)
		defer fresh.Close()
		if diff := cmp.Diff(fresh.items(), watched.items(), cmpopts.IgnoreUnexported(Item{})) + cmp.Diff(sums(fresh), sums(watched)); diff != "" {
			r.Fatalf("a new inventory has (-), and the watched one (+):\n%s", diff)
		}
	})
}

func TestAWatchedInventoryEqualsANewOne(t *testing.T) { followsChanges(t, t.TempDir()) }

func TestTheWatchWorksOnOverlayfs(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"lower/srv/shop", "upper", "work", "at"} {
		if err := os.MkdirAll(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	at := filepath.Join(dir, "at")
	if err := unix.Mount("overlay", at, "overlay", 0, fmt.Sprintf("lowerdir=%s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", dir)); err != nil {
		t.Fatal(err)
	}
	defer unix.Unmount(at, unix.MNT_DETACH)
	h := newHost(t, at)
	defer h.Close()
	for n := range 3 { // the first write copies the directory up
		if got := h.local(); !slices.Equal(got, []string{fmt.Sprint("/srv/shop ", n)}) || h.top.hasStale {
			t.Errorf("after %d writes it has %q; stale: %t", n, got, h.top.hasStale)
		}
		h.write(fmt.Sprint("/srv/shop/", n), "x")
	}
}

func TestALaterLookListsOnlyWhatHasChanged(t *testing.T) {
	h := hostFor(t)
	for i := range 20 {
		h.write(fmt.Sprintf("/srv/site/%d/page", i), "x")
	}
	h.write("/opt/app/code", "x")
	h.items()
	before, listings := h.Generation(), map[string]uint64{}
	for at, d := range h.top.find("/srv/site").dirs {
		listings[at] = d.listed
	}
	h.write("/srv/site/7/page", "new")
	h.items()
	for at, d := range h.top.find("/srv/site").dirs {
		if (d.listed != listings[at]) != (at == "/srv/site/7") {
			t.Errorf("%s was listed again: %t", at, d.listed != listings[at])
		}
	}
	if changed := h.Items(before, Paths{}); len(changed) != 1 || changed[0].Path != "/srv/site" || h.ChangedSince("/srv/site/6", before) {
		t.Errorf("changed are %+v", changed)
	}
}

func TestLostEventsLoseNoChange(t *testing.T) {
	h := hostFor(t)
	h.write("/srv/flood/0", "")
	h.write("/srv/quiet/0", "")
	h.items()
	const moreThanTheQueue = 17_000
	for i := range moreThanTheQueue {
		h.must(unix.Symlink("x", fmt.Sprint(h.root, "/srv/flood/l", i)))
	}
	h.write("/srv/quiet/1", "")
	if got := h.local(); !slices.Contains(got, "/srv/quiet 2") {
		t.Errorf("it has %q", got)
	}
}

func TestTheWatchSaysWhoOpensAndChangesLocalFiles(t *testing.T) {
	h := hostFor(t)
	h.install()
	h.write("/etc/orders.conf", "x")
	h.write("/etc/other.conf", "x")
	h.write("/data/db", "x")
	h.items()
	h.TakeEvents()
	h.Listen()
	h.uses = nil
	script := exec.CommandContext(t.Context(), "sh", "-c", `for f in etc/other.conf etc/orders.conf usr/share/web/page; do : <$f; done; echo >>data/db`)
	script.Dir = h.root
	h.must(script.Run())
	h.TakeEvents()
	pid := script.Process.Pid
	if want := []Use{{pid, "/etc/other.conf", false}, {pid, "/etc/orders.conf", false}, {pid, "/data/db", true}}; !slices.Equal(h.uses, want) {
		t.Errorf("the uses are %+v", h.uses)
	}

	h.uses = nil
	for range 100 {
		_, err := os.ReadFile(h.root + "/etc/orders.conf")
		h.must(err)
	}
	if h.TakeEvents(); len(h.uses) > 0 {
		t.Errorf("a file that was reported is reported %d more times", len(h.uses))
	}
}

func TestASmallItemHasTheSameSumWhateverItsTimes(t *testing.T) {
	sumWith := func(text string, modified time.Time) string {
		h := hostFor(t)
		h.write("/etc/app/settings", text)
		h.write("/etc/app/left/out", modified.String())
		h.must(os.Chtimes(h.root+"/etc/app/settings", modified, modified))
		h.items()
		item, _ := h.Item("/etc/app", PathsOf("/etc/app/left"))
		sum, _ := h.Sum(item)
		return sum
	}
	early, late := time.Unix(1e9, 0), time.Unix(2e9, 0)
	if sumWith("a", early) != sumWith("a", late) || sumWith("a", early) == sumWith("b", early) {
		t.Error("the sums go by the times, and not by the content")
	}
}
