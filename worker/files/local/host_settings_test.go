package local

import (
	"crypto/md5"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// mayBind is the value of security.capability for cap_net_bind_service=ep.
var mayBind = append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)

// installNode makes a package whose files have a text.
func (h *localHost) installNode(text string) {
	h.write("/usr/bin/node", text, "/usr/share/node/page", text, "/var/lib/dpkg/status", "Package: node\nStatus: install ok installed\n")
	h.must(os.Chmod(h.root+"/usr/bin/node", 0o755))
	h.must(os.MkdirAll(h.root+"/var/lib/node", 0o755))
	h.write("/var/lib/dpkg/info/node.list", "/usr\n/usr/bin\n/usr/bin/node\n/usr/share\n/usr/share/node\n/usr/share/node/page\n/var\n/var/lib\n/var/lib/node\n")
	h.awaitLaterTimes()
}

func TestAttributesOfPackagesFilesMoveWithoutTheirContent(t *testing.T) {
	old, fresh := twoHosts(t)
	busy := newHost(t, "busy")
	for h, version := range map[*localHost]string{old: "1", fresh: "2", busy: "2"} {
		h.installNode(version)
	}
	old.must(unix.Setxattr(old.root+"/usr/bin/node", "security.capability", mayBind, 0))
	old.must(os.Chown(old.root+"/usr/share/node/page", 33, 33))
	old.must(os.Chown(old.root+"/var/lib/node", 33, 33))
	old.run("web")
	busy.run("db")
	attributes := func(h *localHost) (all string) {
		for _, at := range []string{"/usr/bin/node", "/usr/share/node/page", "/var/lib/node"} {
			var st unix.Stat_t
			h.must(unix.Lstat(h.root+at, &st))
			a, err := mirror.AttributesAt(unix.AT_FDCWD, h.root+at, &st)
			h.must(err)
			all += fmt.Sprintln(a.Mode, a.UID, a.Extended)
		}
		return all
	}

	before := contentsOf(fresh.root)
	m, err := old.begin("web", fresh)
	old.must(err)
	m.pass(mirror.Running)
	m.rollBack()
	if diff := cmp.Diff(before, contentsOf(fresh.root)); diff != "" {
		t.Errorf("a rollback leaves:\n%s", diff)
	}

	old.moveTo("web", fresh)
	fresh.has("/usr/bin/node", "2", "/usr/share/node/page", "2")
	if got, want := attributes(fresh), attributes(old); got != want {
		t.Errorf("the replacement has\n%swant\n%s", got, want)
	}

	own := attributes(busy)
	fresh.noteOpen("web", []workerapi.File{{Path: "/usr/bin/node"}})
	fresh.moveTo("web", busy)
	first, rest, _ := strings.Cut(attributes(busy), "\n")
	if !strings.Contains(first, "capability") || !strings.HasSuffix(own, rest) {
		t.Errorf("a host with services of its own had\n%sand has\n%s", own, attributes(busy))
	}
}

func TestANewAttributeInALargeItemComesAlong(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/opt/chat/bin/chat", strings.Repeat("x", 5<<20))
	old.run("web")
	old.run("chat")
	old.moveTo("web", fresh)
	old.must(unix.Setxattr(old.root+"/opt/chat/bin/chat", "security.capability", mayBind, 0))
	old.moveTo("chat", fresh)
	if _, err := unix.Getxattr(fresh.root+"/opt/chat/bin/chat", "security.capability", nil); err != nil {
		t.Errorf("the capability: %v", err)
	}
}

func TestNamesInTheHostsFileMoveByEntry(t *testing.T) {
	const sources = "127.0.0.1 localhost\n127.0.1.1 old.example.org old\n::1 ip6-loopback\n10.0.0.9 DB db.example.org # ours\r\n10.0.0.2 new\n"
	for name, c := range map[string]struct {
		has, gets, refusal string
		isBusy             bool
		decision           workerapi.LocalDecisions
	}{
		"a replacement":     {has: "127.0.1.1 new", gets: "\n10.0.0.9\tdb\n10.0.0.9\tdb.example.org\n"},
		"equal entries":     {has: "10.0.0.9 db.example.org\n10.0.0.9 db\n", isBusy: true},
		"another address":   {has: "10.0.0.8 db\n", refusal: "--stay /etc/hosts"},
		"each its own":      {has: "10.0.0.8 db\n", decision: workerapi.LocalDecisions{Stay: []string{hostsFile}}},
		"a busy host":       {isBusy: true, refusal: "--take /etc/hosts"},
		"a busy host, told": {isBusy: true, has: "10.0.0.9 db\n", decision: workerapi.LocalDecisions{Take: []string{hostsFile}}, gets: "10.0.0.9\tdb.example.org\n"},
	} {
		t.Run(name, func(t *testing.T) {
			old, target := twoHosts(t)
			old.write(hostsFile, sources)
			target.write(hostsFile, c.has)
			old.run("web")
			old.must(old.Decide(t.Context(), c.decision))
			if c.isBusy {
				target.run("db")
			}
			m, err := old.begin("web", target)
			if (err == nil) != (c.refusal == "") || !strings.Contains(errs.NextOf(err), c.refusal) {
				t.Fatalf("the move is answered with %v; %s", err, errs.NextOf(err))
			}
			if err == nil {
				m.commit()
			}
			target.has(hostsFile, c.has+c.gets)
		})
	}
}

// installRecordedNode is installNode with the sums of its files.
func (h *localHost) installRecordedNode(text string) {
	h.installNode(text)
	h.write("/var/lib/dpkg/info/node.md5sums", fmt.Sprintf("%[1]x  usr/bin/node\n%[1]x  usr/share/node/page\n", md5.Sum([]byte(text))))
}

func TestAnEditOfAPackagesScriptGoesOnlyToTheSameVersion(t *testing.T) {
	for version, want := range map[string]string{"1": "mended", "2": "2"} {
		old, fresh := twoHosts(t)
		old.installRecordedNode("1")
		fresh.installRecordedNode(version)
		old.write("/usr/share/node/page", "mended")
		old.run("web")
		old.moveTo("web", fresh)
		fresh.has("/usr/share/node/page", want)
	}
}

func TestAPatchedProgramReplacesThePackagesOrNeedsADecision(t *testing.T) {
	t.Run("compiled", func(t *testing.T) { patchedProgramMoves(t, "\x7fELF") })
	t.Run("a script", func(t *testing.T) { patchedProgramMoves(t, "#!/bin/sh") })
}

func TestARecoveryPatchesNoPackageOfAHostWithServices(t *testing.T) {
	old, busy := twoHosts(t)
	old.installRecordedNode("1")
	busy.installRecordedNode("1")
	old.write("/usr/bin/node", "patched")
	old.run("web", "/usr/bin/node")
	busy.run("db")
	notes, done, err := busy.Restore(t.Context(), old.here.Store.Get("web"), nil, old.store("web"))
	busy.must(err)
	done()
	if busy.has("/usr/bin/node", "1"); !strings.Contains(fmt.Sprint(notes), "/usr/bin/node") {
		t.Errorf("the recovery does not name the file that has stayed: %v", notes)
	}
}

func TestAPatchKeepsNoOtherFileOfItsItemFromARecovery(t *testing.T) {
	old, busy := twoHosts(t)
	old.installRecordedNode("1")
	busy.installRecordedNode("1")
	busy.write("/usr/share/node/orders", "outdated")
	old.write("/usr/share/node/page", "patched", "/usr/share/node/orders", "saved")
	old.run("web", "/usr/share/node")
	busy.run("db")
	_, done, err := busy.Restore(t.Context(), old.here.Store.Get("web"), nil, old.store("web"))
	busy.must(err)
	defer done()
	busy.has("/usr/share/node/page", "1", "/usr/share/node/orders", "saved")
}

func TestAPatchDuringAMoveComesAlongOrEndsTheMove(t *testing.T) {
	const page = "/usr/share/node/page"
	for name, c := range map[string]struct{ isOffered, isBusy bool }{
		"a new item, to a replacement":      {},
		"a new item, to a busy host":        {isBusy: true},
		"an offered item, to a replacement": {isOffered: true},
		"an offered item, to a busy host":   {isOffered: true, isBusy: true},
	} {
		t.Run(name, func(t *testing.T) {
			old, target := twoHosts(t)
			old.installRecordedNode("1")
			target.installRecordedNode("1")
			if c.isOffered {
				old.write("/usr/share/node/orders", "3")
			}
			old.run("web", "/usr/share/node")
			if c.isBusy {
				target.run("db")
			}
			m, err := old.begin("web", target)
			old.must(err)
			m.pass(mirror.Running)
			old.write(page, "patched")
			if !c.isBusy {
				m.commit()
				target.has(page, "patched")
				return
			}
			if _, err := m.tryPass(mirror.Still); !strings.Contains(errs.NextOf(err), "--take /usr/share/node") {
				t.Errorf("the pass ends with %v", err)
			}
			target.has(page, "1")
		})
	}
}

func TestAPatchNeedsADecisionAlsoInAnItemThatHasComeBefore(t *testing.T) {
	const page = "/usr/share/node/page"
	old, busy := twoHosts(t)
	old.installRecordedNode("1")
	busy.installRecordedNode("1")
	old.write("/usr/share/node/orders", "3")
	old.run("web", "/usr/share/node")
	busy.run("db")
	old.moveTo("web", busy)
	busy.moveTo("web", old)
	old.write(page, "patched")
	if _, err := old.begin("web", busy); !strings.Contains(errs.NextOf(err), "--take /usr/share/node") {
		t.Fatalf("the move is answered with %v", err)
	}
	old.must(old.Decide(t.Context(), workerapi.LocalDecisions{Take: []string{"/usr/share/node"}}))
	old.moveTo("web", busy)
	busy.has(page, "patched")

	old.run("mail") // the way back needs no decision, for this host has the patch
	busy.write("/usr/share/node/orders", "4")
	busy.moveTo("web", old)
	old.has(page, "patched", "/usr/share/node/orders", "4")
}

func patchedProgramMoves(t *testing.T, rebuilt string) {
	const program = "/usr/bin/node"
	for name, c := range map[string]struct {
		version      string
		isBusy, asks bool
	}{
		"a replacement":   {version: "1"},
		"another version": {version: "2", asks: true},
		"a busy host":     {version: "1", isBusy: true, asks: true},
	} {
		t.Run(name, func(t *testing.T) {
			old, target := twoHosts(t)
			old.installRecordedNode("1")
			target.installRecordedNode(c.version)
			old.write(program, rebuilt)
			old.run("web")
			old.noteOpen("web", []workerapi.File{{Path: program}})
			if c.isBusy {
				target.run("db")
			}
			if c.asks {
				if _, err := old.begin("web", target); !strings.Contains(errs.NextOf(err), "--take "+program) {
					t.Fatalf("the move is answered with %v", err)
				}
				target.has(program, c.version)
				old.must(old.Decide(t.Context(), workerapi.LocalDecisions{Take: []string{program}}))
			}
			old.moveTo("web", target)
			target.has(program, rebuilt)
		})
	}
}

func TestAChosenAlternativeGoesToAReplacementAndElsewhereNeedsADecision(t *testing.T) {
	old, fresh := twoHosts(t)
	busy := newHost(t, "busy")
	alternatives := func(h *localHost, words ...string) {
		h.must(exec.Command("/usr/bin/update-alternatives", append([]string{"--root", h.root}, words...)...).Run())
	}
	for _, h := range []*localHost{old, fresh, busy} {
		for _, version := range []string{"7", "8"} {
			h.write("/usr/bin/php"+version, version)
			alternatives(h, "--install", "/usr/bin/php", "php", "/usr/bin/php"+version, version)
		}
	}
	alternatives(old, "--set", "php", "/usr/bin/php7")
	old.run("web")
	busy.run("db")
	old.noteOpen("web", []workerapi.File{{Path: "/usr/bin/php7"}})
	if _, err := old.begin("web", busy); !strings.Contains(errs.NextOf(err), "--take /etc/alternatives") || busy.chosen("php") != "/usr/bin/php8" {
		t.Errorf("the move is answered with %v, and php is %s", err, busy.chosen("php"))
	}
	if old.moveTo("web", fresh); fresh.chosen("php") != "/usr/bin/php7" {
		t.Errorf("the replacement's php is %s", fresh.chosen("php"))
	}
}

func TestAChangeThatKeepsSizesAndTimesComesAlongInALargeItem(t *testing.T) {
	old, fresh := twoHosts(t)
	deploy := func(h *localHost, version string) {
		h.awaitLaterTimes()
		h.write("/opt/app/version", version)
		h.must(os.Chtimes(h.root+"/opt/app/version", time.Time{}, time.Unix(1, 0)))
	}
	old.write("/opt/app/model", strings.Repeat("x", 5<<20))
	deploy(old, "1")
	for _, name := range []string{"a", "b", "c"} {
		old.run(name)
	}
	old.moveTo("a", fresh)
	deploy(old, "2")
	old.moveTo("b", fresh)
	fresh.has("/opt/app/version", "2")

	m, err := old.begin("c", fresh)
	if err != nil || len(m.picker.picked) > 0 {
		t.Fatalf("the same version is sent again: %v", err)
	}
	m.commit()
	deploy(fresh, "3")
	fresh.moveTo("a", old)
	old.has("/opt/app/version", "3")
}
