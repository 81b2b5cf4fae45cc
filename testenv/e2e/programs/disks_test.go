package programs

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestHostsWithSeveralFileSystems(t *testing.T) {
	inTurn(t, newCluster(t), []subtest{
		{"a tree sees its host's disks", treeSeesItsHostsDisks},
		{"a tree moves among a hundred mounts", treeMovesAmongManyMounts},
	})
}

// unmountAll removes the file systems in /mnt of each worker, and the directory that mount(8) makes for itself.
func unmountAll(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	for _, m := range s.Workers {
		on(t, m, "umount /mnt/*; rmdir /mnt/*; rm -r /run/mount")
	}
}

// treeSeesItsHostsDisks starts trees on hosts that are several file systems, as ordinary ones are: each sees the files there, the doctor judges by
// what it will see on the target, and what the doctor lets pass moves.
func treeSeesItsHostsDisks(t *testing.T, s *fixture.Cluster) {
	for _, m := range s.Workers {
		on(t, m, "mkdir /mnt/disk; mount -t tmpfs disk /mnt/disk; for d in /run /tmp /mnt/disk; do echo here > $d/mark; done")
	}
	on(t, s.Alpha, "mkdir /mnt/alone; mount -t tmpfs alone /mnt/alone; mkdir /mnt/unused; mount -t tmpfs unused /mnt/unused")
	s.Remember(t)

	const look = `for f in /run/mark /tmp/mark /mnt/disk/mark; do test -e $f && echo $f; done; touch /tmp/mine; exec sleep 1000`
	says := func(name, want string) {
		t.Helper()
		hosttest.Eventually(t, name+" says "+want, func() bool { return strings.Join(strings.Fields(output(t, s, name)), " ") == want })
	}
	s.Do(t, "run", "plain", "--host", "alpha", "--", "sh", "-c", look)
	says("plain", "/run/mark /mnt/disk/mark")
	s.Do(t, "run", "hosts", "--host", "alpha", "--tmp", "host", "--run", "own", "--", "sh", "-c", look)
	says("hosts", "/tmp/mark /mnt/disk/mark")
	s.Move(t, "plain", "beta")
	s.Move(t, "hosts", "beta")
	if found := hosttest.Run(t, s.Beta.Host, "sh", "-c", "ls /mnt; ls /tmp"); found != "disk\nmark\nmine" { // the second has made that
		t.Errorf("beta has %q in /mnt and /tmp", found)
	}

	for _, m := range s.Workers {
		hosttest.Run(t, m.Host, "rm", "/tmp/mine")
	}

	// A file in the tree's own /tmp moves along, whatever beta has under its name.
	s.Do(t, "run", "opener", "--host", "alpha", "--", "sh", "-c", "echo data > /tmp/open; exec 3< /tmp/open; echo open; while :; do sleep 1; done")
	says("opener", "open")
	s.Do(t, "doctor", "opener", "--to", "beta")
	s.Move(t, "opener", "beta")

	// A file of the host must be on the target, and the doctor names the file system that is missing there.
	hosttest.Run(t, s.Alpha.Host, "sh", "-c", "echo data > /mnt/alone/open")
	s.Do(t, "run", "alone", "--host", "alpha", "--", "sh", "-c", "exec 3< /mnt/alone/open; echo open; while :; do sleep 1; done")
	says("alone", "open")
	finds(t, doctorRefuses(t, s, "alone", "beta"), "NO-GO mounts beta", "/mnt/alone", "alpha")
	on(t, s.Beta, "mkdir /mnt/alone; mount -t tmpfs alone /mnt/alone; echo data > /mnt/alone/open")
	s.Do(t, "doctor", "alone", "--to", "beta")
	s.Move(t, "alone", "beta")
	hosttest.Run(t, s.Beta.Host, "sh", "-c", "umount -l /mnt/alone; rmdir /mnt/alone")

	for _, name := range []string{"plain", "hosts", "opener", "alone"} {
		s.Do(t, "rm", "--force", name)
	}
	s.NothingLeft(t)
	s.Refuses(t, errs.Invalid, []string{"--tmp", "mine"}, "run", "bad", "--tmp", "mine", "--", "true")
	unmountAll(t, s)
	for _, m := range s.Workers {
		on(t, m, "rm /run/mark /tmp/mark")
	}
}

// treeMovesAmongManyMounts moves a tree from and to hosts that have a hundred file systems mounted.
func treeMovesAmongManyMounts(t *testing.T, s *fixture.Cluster) {
	pause := func(name string) string {
		var all []string
		for i := range 6 {
			m := s.Move(t, name, []string{"beta", "alpha"}[i%2])
			all = append(all, fmt.Sprint(m.Blackout.Milliseconds()))
		}
		return strings.Join(all, " ")
	}
	s.Do(t, "run", "few", "--host", "alpha", "--", "sleep", "1000")
	t.Log("few mounts, ms: ", pause("few"))
	for _, m := range s.Workers {
		on(t, m, "for i in $(seq 100); do mkdir -p /mnt/$i; mount -t tmpfs m$i /mnt/$i; done")
	}
	s.Do(t, "run", "many", "--host", "alpha", "--", "sleep", "1000")
	t.Log("many mounts, ms:", pause("many"))
	s.Do(t, "rm", "--force", "few")
	s.Do(t, "rm", "--force", "many")
	unmountAll(t, s)
}
