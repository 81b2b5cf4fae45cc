package moves

import (
	"testing"
	"time"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// furnishShm fills /dev/shm with files of all kinds that nobody writes, mounts further file systems in memory, and goes
// on as a database with its files there.
const furnishShm = `cd /dev/shm; umask 022; mkdir kept; cd kept
head -c 3000000 /dev/urandom > one; ln one two; ln -s one link; mkfifo -m 620 fifo; mkdir -m 2750 deep; ln one deep/three
truncate -s 3G holes; printf x | dd of=holes bs=1 seek=2000000000 conv=notrunc status=none
chown 33:44 deep one; chmod 4751 one; touch -h -d '2001-02-03 04:05:06.123456789' one link deep
cd ..; mkdir small bound odd twice
mount -t tmpfs -o size=1m,nr_inodes=100,mode=750,uid=33,nodev small small; echo one > small/one
mount -t tmpfs -o size=2m twice twice; echo two > twice/two; mount --bind twice bound
mount -t tmpfs -o size=3m,mpol=local odd odd; echo three > odd/three
exec table -dir /dev/shm -size 32M -verify 500ms -say 100ms`

// filesInMemoryMoveWithTheirTree moves a program there and back that writes to files in /dev/shm all the time, by
// calls and through memory, and knows what they hold.
func filesInMemoryMoveWithTheirTree(t *testing.T, g *ground) {
	alpha, beta := g.Alpha.Host, g.Beta.Host
	g.Do(t, "run", "base", "--host", "alpha", "--run", "own", "--", "sh", "-ec", furnishShm) // mount(8) writes there
	g.sweeps(t, "base")
	before := inTree(t, alpha)
	g.Do(t, "migrate", "base", "--to", "beta", "--dry-run")
	noneKept(t, beta)
	for _, to := range []*host.Host{beta, alpha} {
		m := g.Move(t, "base", to.Name, "--probation", "100ms", "--downtime", "500ms")
		r := g.sweeps(t, "base")
		took := m.Blackout.Round(time.Millisecond)
		t.Logf("to %s: blackout %s, by its own clock %.0f ms at most", to.Name, took, r.LongestGap)
		if after := inTree(t, to); after != before {
			t.Errorf("on %s there is\n%s\nwas\n%s", to.Name, after, before)
		}
		noneKept(t, to)
	}
	g.Do(t, "rm", "--force", "base")
	g.nothingLeft(t, 0)
}

// inTree shows what the tree of the table has in memory, and how that is mounted.
func inTree(t *testing.T, h *host.Host) string {
	t.Helper()
	return hosttest.Run(t, h, "sh", "-ec", `nsenter -m -t $(pgrep -x table) sh -ec '
		cd /dev/shm/kept; find . -printf "%p %M %U:%G %s %T@ %n %l\n" | sort; sha256sum one two deep/three
		test $(du -k holes | cut -f1) -lt 1000; test one -ef deep/three
		cd ..; head small/one twice/two bound/two odd/three; find /dev -maxdepth 2 -not -path "/dev/drover/*" -printf "%p %M %U:%G %l\n" | sort
		cut -d" " -f4- /proc/1/mountinfo | sort | grep tmpfs'`)
}

// noneKept fails if a host has still mounted what was made for a tree that came.
func noneKept(t *testing.T, h *host.Host) {
	t.Helper()
	kept := hosttest.Run(t, h, "sh", "-c", "grep -H keepers/base/tmpfs /proc/[0-9]*/mountinfo 2>/dev/null || true")
	if kept != "" {
		t.Errorf("%s still has mounted\n%s", h.Name, kept)
	}
}
