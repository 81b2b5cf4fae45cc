package programs

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/host/hosttest"
)

// TestATreeSeesItsHostsDisks starts trees on hosts that are several file systems, as ordinary ones are: each sees the files there, the doctor judges by
// what it will see on the target, and what the doctor lets pass moves.
func TestATreeSeesItsHostsDisks(t *testing.T) {
	s := newStage(t)
	for _, m := range s.Workers {
		hosttest.Run(t, m.Host, "sh", "-ec", "mkdir /mnt/disk; mount -t tmpfs disk /mnt/disk; for d in /run /tmp /mnt/disk; do echo here > $d/mark; done")
	}
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", "mkdir /mnt/alone; mount -t tmpfs alone /mnt/alone; mkdir /mnt/unused; mount -t tmpfs unused /mnt/unused")
	s.remember(t)

	const look = `for f in /run/mark /tmp/mark /mnt/disk/mark; do test -e $f && echo $f; done; touch /tmp/mine; exec sleep 1000`
	says := func(name, want string) {
		t.Helper()
		hosttest.Eventually(t, name+" says "+want, func() bool { return strings.Join(strings.Fields(s.do(t, "logs", name)), " ") == want })
	}
	s.do(t, "run", "plain", "--host", "alpha", "--", "sh", "-c", look)
	says("plain", "/run/mark /mnt/disk/mark")
	s.do(t, "run", "hosts", "--host", "alpha", "--tmp", "host", "--run", "own", "--", "sh", "-c", look)
	says("hosts", "/tmp/mark /mnt/disk/mark")
	s.move(t, "plain", "beta")
	s.move(t, "hosts", "beta")
	if found := hosttest.Run(t, s.beta.Host, "sh", "-c", "ls /mnt; ls /tmp"); found != "disk\nmark" {
		t.Errorf("beta has %q in /mnt and /tmp", found)
	}

	hosttest.Run(t, s.alpha.Host, "rm", "/tmp/mine") // which is alpha's

	// A file in the tree's own /tmp moves along, whatever beta has under its name.
	s.do(t, "run", "opener", "--host", "alpha", "--", "sh", "-c", "echo data > /tmp/open; exec 3< /tmp/open; echo open; while :; do sleep 1; done")
	says("opener", "open")
	s.do(t, "doctor", "opener", "--to", "beta")
	s.move(t, "opener", "beta")

	// A file of the host must be on the target, and the doctor names the file system that is missing there.
	hosttest.Run(t, s.alpha.Host, "sh", "-c", "echo data > /mnt/alone/open")
	s.do(t, "run", "alone", "--host", "alpha", "--", "sh", "-c", "exec 3< /mnt/alone/open; echo open; while :; do sleep 1; done")
	says("alone", "open")
	a := s.ask(t, "doctor", "alone", "--to", "beta")
	if a.code != errs.Refused.ExitCode() || !strings.Contains(a.out, "/mnt/alone is a file system of its own on alpha") {
		t.Errorf("the doctor says %d: %s%s", a.code, a.out, a.complaint)
	}
	hosttest.Run(t, s.beta.Host, "sh", "-ec", "mkdir /mnt/alone; mount -t tmpfs alone /mnt/alone; echo data > /mnt/alone/open")
	s.do(t, "doctor", "alone", "--to", "beta")
	s.move(t, "alone", "beta")
	hosttest.Run(t, s.beta.Host, "sh", "-c", "umount -l /mnt/alone; rmdir /mnt/alone")

	for _, name := range []string{"plain", "hosts", "opener", "alone"} {
		s.do(t, "rm", "--force", name)
	}
	s.nothingLeft(t)
	s.refuses(t, errs.Invalid, []string{"--tmp", "mine"}, "run", "bad", "--tmp", "mine", "--", "true")
}

// TestManyMountsCostNoTime moves a tree from and to hosts that have a hundred file systems mounted.
func TestManyMountsCostNoTime(t *testing.T) {
	s := newStage(t)
	pause := func(name string) string {
		var all []string
		for i := range 6 {
			m := s.move(t, name, []string{"beta", "alpha"}[i%2])
			all = append(all, fmt.Sprint(m.Blackout.Milliseconds()))
		}
		return strings.Join(all, " ")
	}
	s.do(t, "run", "few", "--host", "alpha", "--", "sleep", "1000")
	t.Log("few mounts, ms: ", pause("few"))
	for _, m := range s.Workers {
		hosttest.Run(t, m.Host, "sh", "-ec", "for i in $(seq 100); do mkdir -p /mnt/$i; mount -t tmpfs m$i /mnt/$i; done")
	}
	s.do(t, "run", "many", "--host", "alpha", "--", "sleep", "1000")
	t.Log("many mounts, ms:", pause("many"))
	s.do(t, "rm", "--force", "few")
	s.do(t, "rm", "--force", "many")
}
