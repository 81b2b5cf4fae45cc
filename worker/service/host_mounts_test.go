package service

import (
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// reporter says what it finds at each path, again and again, and keeps a file of the host's disk open and its own in /tmp.
// The marks are symbolic links: a move is rightly refused if it finds a file open that differs between the hosts.
const reporter = `
cd /srv/disk
echo kept > /tmp/own; exec 3< /srv/disk/open 4< /tmp/own
while :; do
	for f in /run/mark /tmp/mark /srv/disk/mark /srv/other/mark; do ! test -L $f || echo "$f: $(readlink $f)"; done > /tmp/new
	echo "/tmp/own: $(cat /tmp/own)" >> /tmp/new
	cat /tmp/new > /data/seen.new; mv /data/seen.new /data/seen; sleep 0.05
done
`

func TestATreeSeesTheFileSystemsOfItsHost(t *testing.T) {
	bed, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	for _, s := range sites {
		s.sh("mkdir -p /srv/disk /srv/other; mount -t tmpfs disk /srv/disk; echo same > /srv/disk/open; touch -d @1 /srv/disk/open; for d in /run /tmp /srv/disk; do ln -s " + s.Name + " $d/mark; done")
	}
	beta.sh("mount -t tmpfs other /srv/other; ln -s beta /srv/other/mark")
	before := snapshotOf(t, bed)
	spec := workload.Spec{
		Name: "reporter", Kind: workload.Run, Command: []string{"sh", "-ec", reporter}, Run: workload.Hosts, Init: true,
		Volumes: []workload.Volume{{Host: "/srv/reporter", Inside: "/data"}, {Host: "/srv/below", Inside: "/run/below/it"}},
	}
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	sees := func(s site, want string) {
		t.Helper()
		s.until("[ \"$(cat /srv/reporter/seen | tr '\\n' ' ')\" = '" + want + "' ]")
	}
	const here = "/run/mark: alpha /srv/disk/mark: alpha /tmp/own: kept "
	sees(alpha, here)
	there := strings.ReplaceAll(here, "alpha", "beta")
	there = strings.Replace(there, "/tmp", "/srv/other/mark: beta /tmp", 1)
	for i, leg := range []struct {
		from, to site
		want     string
	}{{alpha, beta, there}, {beta, alpha, here}} {
		move(t, spec, leg.from, leg.to, step{Epoch: migration.Epoch(1 + i), Migration: migration.ID("m" + itoa(i)), Final: migration.Dead})
		sees(leg.to, leg.want)
	}
	alpha.do(step{Do: "rm", Name: "reporter", Force: true})
	nothingLeft(t, bed, before)
}

// binder has a socket in /run and a file on a disk of its host.
const binder = `
import os, socket, time
s = socket.socket(socket.AF_UNIX); s.bind("/run/binder.sock"); s.listen()
f = open("/srv/disk/notes", "a")
open("/tmp/own", "w").write("kept")
while True: time.sleep(0.05)
`

func TestTreesAreTakenBackWithTheFileSystemsOfTheirHost(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	alpha.sh("mkdir -p /srv/disk; mount -t tmpfs disk /srv/disk")
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
		Name: "binder", Kind: workload.Run, Command: []string{"python3", "-c", binder}, Tmp: workload.Own, Run: workload.Hosts,
	}})
	alpha.until("test -S /run/binder.sock -a -e /srv/disk/notes")
	alpha.until("nsenter -t $(pgrep -f '^python3 -c') -m test -s /tmp/own")
	key := keyring.NewSecret()
	point := alpha.do(step{Do: "points", Name: "binder", Epoch: 1, Dir: "/root/points", Count: 1, Grace: time.Second, Key: key}).Point
	alpha.do(step{Do: "checkpoint", Name: "binder", Dir: "/root/checkpoint"})

	socket := alpha.sh("stat -c %i /run/binder.sock")
	probe := workerapi.Probe{Command: []string{"sh", "-c", "cat /tmp/own; test -S /run/binder.sock; echo drilled > /srv/disk/drilled || true"}}
	report := alpha.do(step{Do: "drill", Name: "binder", Drill: workerapi.DrillRequest{Dir: point.Dir, Key: key, Probes: []workerapi.Probe{probe}}}).Drill
	if report.Error != "" || len(report.Probes) != 1 || report.Probes[0].Said != "kept" {
		t.Errorf("the drill's report is %+v", report)
	}
	if now := alpha.sh("stat -c %i /run/binder.sock; ls /srv/disk"); now != socket+"\nnotes" {
		t.Errorf("after a drill the host has %q, and had socket %s", now, socket)
	}
	for _, from := range []step{{Dir: point.Dir, Key: key}, {Dir: "/root/checkpoint"}} {
		alpha.do(step{Do: "stop", Name: "binder", Signal: 9})
		from.Do, from.Name, from.Epoch = "restore", "binder", 1
		alpha.do(from) // its memory may still be filled in, but pgrep finds its arguments
		if got := alpha.sh("nsenter -t $(pgrep -f '^python3 -c') -m sh -c 'cat /tmp/own; ls /srv/disk'"); got != "keptnotes" {
			t.Errorf("restored from %s, it sees %q", from.Dir, got)
		}
	}
	alpha.do(step{Do: "rm", Name: "binder", Force: true})
	alpha.sh("rm -r /root/points /root/checkpoint /run/binder.sock; umount /srv/disk; rmdir /srv/disk; rm -rf /run/mount")
	nothingLeft(t, bed, before)
}
