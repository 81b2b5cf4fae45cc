package service

import (
	"strconv"
	"strings"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// TestWhatAHostHasInAVolumesPlaceComesBack: a workload comes to a host that has files where its volume goes, and leaves again.
func TestWhatAHostHasInAVolumesPlaceComesBack(t *testing.T) {
	_, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	const list = "cd /srv/counter && ls -A . | sort && cat orders && stat -c '%a %U' ."
	epoch := migration.Epoch(1)
	for name, prepare := range map[string]string{
		"a directory":   "mkdir -p /srv/counter",
		"a mount point": "mkdir -p /srv/counter && mount -t tmpfs -o mode=700 disk /srv/counter",
	} {
		for _, inside := range []string{"/data", "/srv/counter"} {
			t.Logf("%s at %s", name, inside)
			spec := counterSpec("counter")
			spec.Volumes[0].Inside = inside
			spec.Command[4] = strings.ReplaceAll(counter, "/data", inside)
			beta.sh(prepare + " && echo 2025 > /srv/counter/orders && echo old > /srv/counter/count && chmod 710 /srv/counter && chown daemon /srv/counter")
			was := beta.sh(list)

			alpha.do(step{Do: "start", Spec: spec, Epoch: epoch})
			alpha.waitCount("counter")
			alpha.do(step{Do: "hold", Name: "counter", Epoch: epoch, Migration: "m1"})
			copyMoved(t, alpha, beta)
			beta.do(step{Do: "receive", Spec: spec, Epoch: epoch, Migration: "m1"})
			beta.do(step{Do: "discard", Migration: "m1"})
			alpha.do(step{Do: "abort", Migration: "m1", Epoch: epoch})
			if is := beta.sh(list); is != was {
				t.Errorf("after a move that was undone there is %s; there was %s", is, was)
			}

			move(t, spec, alpha, beta, step{Epoch: epoch, Migration: "m2", Final: migration.Dead})
			beta.waitCount("counter")
			if is := beta.sh("ls /srv/counter"); is != "count" {
				t.Errorf("the workload's volume holds %s", is)
			}
			move(t, spec, beta, alpha, step{Epoch: epoch + 1, Migration: "m3", Final: migration.Dead})
			alpha.waitCount("counter")
			if is := beta.sh(list); is != was {
				t.Errorf("after the workload has left there is %s; there was %s", is, was)
			}
			alpha.do(step{Do: "rm", Name: "counter", Force: true})
			alpha.sh("rm -r /srv/counter")
			epoch += 10
			beta.sh("umount /srv/counter 2>/dev/null; rm -rf /srv/counter; test -z \"$(ls /srv)\"")
		}
	}
}

func TestADirectoryOfTwoWorkloadsIsNotMovedAway(t *testing.T) {
	_, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	one, two := counterSpec("one"), sleeper("two")
	two.Volumes = []workload.Volume{{Host: "/srv/one/deep", Inside: "/data"}}
	alpha.do(step{Do: "start", Spec: one, Epoch: 1})
	alpha.waitCount("one")
	if notes := alpha.do(step{Do: "start", Spec: two, Epoch: 1}).Status.Notes; len(notes) != 1 || !strings.Contains(notes[0], "service one") {
		t.Errorf("a volume in another one's was taken with the notes %q", notes)
	}
	alpha.sh("echo two > /srv/one/deep/file")
	move(t, one, alpha, beta, step{Epoch: 1, Migration: "m1", Final: migration.Dead})
	if is := alpha.sh("cat /srv/one/deep/file"); is != "two" {
		t.Errorf("the other workload has lost its file: %s", is)
	}
	beta.do(step{Do: "start", Spec: workload.Spec{Name: "three", Kind: workload.Run, Command: []string{"sleep", "1000"}, Volumes: one.Volumes}, Epoch: 1})
	if o := beta.try(step{Do: "receive", Spec: workload.Spec{Name: "four", Kind: workload.Run, Command: []string{"x"}, Volumes: one.Volumes}, Epoch: 1, Migration: "m2"}); o.Kind != "conflict" {
		t.Errorf("files were received into another workload's volume: %+v", o)
	}
}

func TestAnotherWorkersTreeOfThatNameIsLeftAlone(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.sh("mkdir -p /sys/fs/cgroup/drover/web && (echo 0 > /sys/fs/cgroup/drover/web/cgroup.procs; exec setsid sleep 1000 >/dev/null 2>&1 </dev/null &) ")
	alpha.until("grep -q . /sys/fs/cgroup/drover/web/cgroup.procs")
	theirs := alpha.sh("cat /sys/fs/cgroup/drover/web/cgroup.procs")
	spec := sleeper("web")
	spec.Command = []string{"/no/such/program"}
	if o := alpha.try(step{Do: "start", Spec: spec, Epoch: 1}); o.Kind != "conflict" || o.Next == "" {
		t.Errorf("started: %+v", o)
	}
	if is := alpha.sh("cat /sys/fs/cgroup/drover/web/cgroup.procs"); is != theirs {
		t.Errorf("there was process %s, there is %q", theirs, is)
	}
	alpha.sh("kill " + theirs)
}

func TestADirectoryThatIsMadeForAUserIsTheirs(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	spec := workload.Spec{
		Name: "cache", Kind: workload.Run, User: "999:998", Command: []string{"sh", "-c", "echo mine > /data/file; exec sleep 1000"},
		Volumes: []workload.Volume{{Host: "/srv/new/cache", Inside: "/data"}},
	}
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	alpha.until("[ -s /srv/new/cache/file ]")
	if is := alpha.sh("stat -c %u:%g /srv/new /srv/new/cache | tr '\\n' ' '"); is != "0:0 999:998" {
		t.Errorf("the directories belong to %s", is)
	}
}

// TestAVolumeBelowAnotherMountOfTheHostMoves: the tree's root has nothing of what the host has mounted over /run.
func TestAVolumeBelowAnotherMountOfTheHostMoves(t *testing.T) {
	bed, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	const bare = "mkdir /bare && mount --bind / /bare && ! test -e /bare/run/app; umount /bare && rmdir /bare"
	for _, s := range sites {
		s.sh("mountpoint -q /run && mkdir -p /run/app && " + bare) // the host has an empty directory of that name there
	}
	before := snapshotOf(t, bed)
	spec := counterSpec("counter")
	spec.Volumes[0].Inside = "/run/app/data"
	spec.Command[4] = strings.ReplaceAll(counter, "/data", "/run/app/data")
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	alpha.waitCount("counter")
	move(t, spec, alpha, beta, step{Epoch: 1, Migration: "m1", Final: migration.Dead})
	beta.waitCount("counter")
	move(t, spec, beta, alpha, step{Epoch: 2, Migration: "m2", Final: migration.Dead})
	alpha.waitCount("counter")
	alpha.do(step{Do: "rm", Name: "counter", Force: true})
	alpha.sh("rm -r /srv/counter")
	for _, s := range sites {
		s.sh("test -d /run/app && " + bare)
	}
	nothingLeft(t, bed, before)
}

// TestAMountPointIsNotTakenFromAnotherWorkload: removing a directory takes off what is mounted there in every tree.
func TestAMountPointIsNotTakenFromAnotherWorkload(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	one, two := sleeper("one"), counterSpec("two")
	one.Volumes = []workload.Volume{{Host: "/srv/one", Inside: "/data"}}
	alpha.do(step{Do: "start", Spec: one, Epoch: 1})
	pid := alpha.do(step{Do: "start", Spec: two, Epoch: 1}).Status.Pid
	alpha.waitCount("two")
	alpha.do(step{Do: "rm", Name: "one", Force: true})
	alpha.sh("nsenter -m -t " + strconv.Itoa(pid) + " sh -c 'ls /data/count && echo more > /data/more'")
	if is := alpha.sh("cat /srv/two/more"); is != "more" {
		t.Errorf("the volume of the other workload holds %q", is)
	}
	alpha.do(step{Do: "rm", Name: "two", Force: true})
	alpha.sh("! test -e /data")
}
