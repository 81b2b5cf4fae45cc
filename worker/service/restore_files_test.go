package service

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// writer writes numbers to a file of its volume and to its output, through descriptors that it holds open.
const writer = `exec 3>/data/results; i=0; while :; do i=$((i+1)); echo $i >&3; echo $i; sleep .02; done`

func writerSpec(name string) workload.Spec {
	return workload.Spec{
		Name: name, Kind: workload.Run, Command: []string{"sh", "-c", writer}, Volumes: []workload.Volume{{Host: "/srv/" + name, Inside: "/data"}},
	}
}

// countedOnce fails the test unless a file holds every number once and in order, and more are coming.
func (s site) countedOnce(file string) {
	s.t.Helper()
	was := s.sh("wc -l < " + file)
	s.until("[ $(wc -l < " + file + ") -gt $((" + was + " + 5)) ]")
	inSequence(s.t, s.sh("head -n -1 "+file))
}

func TestARestoreTakesItsFilesBackToTheCheckpoint(t *testing.T) {
	bed, sites := newSites(t, "alpha", "beta")
	alpha, beta := sites[0], sites[1]
	before := snapshotOf(t, bed)
	const file = "/srv/sums/results"
	const output = "/var/lib/drover/workloads/sums/output/stdout"
	alpha.sh("mkdir -p /srv/sums/sub; head -c 5000000 /dev/urandom > /srv/sums/sub/data; ln /srv/sums/sub/data /srv/sums/hard; ln -s /etc/passwd /srv/sums/link")
	alpha.do(step{Do: "start", Spec: writerSpec("sums"), Epoch: 1})
	alpha.until("[ -s " + file + " ]")
	report := alpha.do(step{Do: "checkpoint", Name: "sums", Dir: "/root/sums"}).Report
	if report.Bytes < 5_000_000 || report.Stats.Frozen == 0 {
		t.Errorf("the report is %+v", report)
	}
	alpha.waitCount("sums")
	for round := range 2 { // twice in a row
		alpha.sh("cp -a /root/sums /root/kept; echo later > /srv/sums/later")
		alpha.do(step{Do: "stop", Name: "sums", Signal: 9})
		later := alpha.sh("tail -n 1 " + file)
		st := alpha.do(step{Do: "restore", Name: "sums", Dir: "/root/sums", Epoch: 1}).Status
		alpha.countedOnce(file)
		alpha.countedOnce(output)
		aside := "/srv/sums.drover-set-aside"
		if round == 1 {
			aside += ".2"
		}
		if len(st.Notes) != 2 || !strings.Contains(strings.Join(st.Notes, " "), aside) {
			t.Errorf("the notes are %q", st.Notes)
		}
		if is := alpha.sh("tail -n 1 " + aside + "/results; cat " + aside + "/later; ls /srv/sums"); is != later+"\nlater\nhard\nlink\nresults\nsub" {
			t.Errorf("set aside there is %q, not what came after the checkpoint up to %s", is, later)
		}
		alpha.sh("diff -r /root/sums/files /root/kept/files && rm -r /root/kept")
	}

	// Elsewhere, where there is no such volume.
	alpha.sh("tar -C /root -cf /root/sums.tar --xattrs --acls sums")
	copyFile(t, alpha, beta, "/root/sums.tar")
	beta.sh("tar -C /root -xf /root/sums.tar --xattrs --acls")
	alpha.do(step{Do: "rm", Name: "sums", Force: true})
	beta.do(step{Do: "restore", Name: "sums", Dir: "/root/sums", Epoch: 2})
	beta.countedOnce(file)
	beta.countedOnce(output)
	beta.do(step{Do: "rm", Name: "sums", Force: true})
	for _, s := range sites {
		s.sh("rm -r /root/sums* /srv/sums*; find / -xdev -name '*drover-set-aside*' | (! grep .)")
		s.forgetsAsides()
	}
	nothingLeft(t, bed, before)
}

func TestARestoreThatIsRefusedChangesNoFile(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: writerSpec("sums"), Epoch: 1})
	alpha.until("[ -s /srv/sums/results ]")
	alpha.do(step{Do: "checkpoint", Name: "sums", Dir: "/root/sums", Final: migration.Dead})
	alpha.do(step{Do: "await-exit", Name: "sums"})
	const list = "find /srv/* /var/lib/drover/workloads/sums/output | xargs stat -c '%n %i %Y %s' | sort"
	for why, c := range map[string]struct{ prepare, undo, kind, says string }{
		"a file changed": {"echo x >> /root/bad/files/volume-0/results", "true", "refused", "the files of /srv/sums have been changed"},
		"a file more":    {"touch /root/bad/files/volume-0/more", "true", "refused", "have been changed"},
		"a copy missing": {"rm -r /root/bad/files/output", "true", "refused", "cannot be read"},
		"a link":         {"cd /root/bad/files; mv volume-0 /root/elsewhere; ln -s /root/elsewhere volume-0", "rm -r /root/elsewhere", "refused", "cannot be read"},
		"an image bad":   {"echo later > /srv/sums/later; cd /root/bad; printf x > pstree.img; python3 -c '" + reseal + "'", "rm /srv/sums/later", "", "restore service sums"},
	} {
		alpha.sh("cp -a /root/sums /root/bad")
		alpha.sh(c.prepare)
		was := alpha.sh(list)
		o := alpha.try(step{Do: "restore", Name: "sums", Dir: "/root/bad", Epoch: 1})
		if o.Error == "" || !strings.Contains(o.Error, c.says) || c.kind != "" && o.Kind != c.kind {
			t.Errorf("%s: %+v, want it to say %q", why, o, c.says)
		}
		if is := alpha.sh(list); is != was {
			t.Errorf("%s: there were\n%s\nand are\n%s", why, was, is)
		}
		alpha.sh("rm -r /root/bad; " + c.undo)
	}

	other := sleeper("other")
	other.Volumes = []workload.Volume{{Host: "/srv/sums/sub", Inside: "/data"}}
	alpha.do(step{Do: "start", Spec: other, Epoch: 1})
	was := alpha.sh(list)
	if o := alpha.try(step{Do: "restore", Name: "sums", Dir: "/root/sums", Epoch: 1}); o.Kind != "conflict" || !strings.Contains(o.Error, "service other's") {
		t.Errorf("another workload's files would have gone: %+v", o)
	}
	if is := alpha.sh(list); is != was {
		t.Errorf("there were\n%s\nand are\n%s", was, is)
	}
	alpha.do(step{Do: "rm", Name: "other", Force: true})
	alpha.do(step{Do: "restore", Name: "sums", Dir: "/root/sums", Epoch: 1})
	alpha.countedOnce("/srv/sums/results")
}

// forgetsAsides has a worker notice that its user has removed what was set aside.
func (s site) forgetsAsides() {
	s.t.Helper()
	s.do(step{Do: "start", Spec: sleeper("next"), Epoch: 1})
	s.do(step{Do: "rm", Name: "next", Force: true})
}

func TestAnUnrecordedTreeKeepsItsWritesAndAHalfUnpackedOneIsForgotten(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: writerSpec("db"), Epoch: 1})
	alpha.until("[ -s /srv/db/results ]")
	alpha.do(step{Do: "checkpoint", Name: "db", Dir: "/root/db"})
	for _, reboots := range []bool{false, true} {
		alpha.do(step{Do: "rm", Name: "db", Force: true})
		alpha.sh("rm -r /srv/db")
		alpha.do(step{Do: "leave-restored", Name: "db", Dir: "/root/db", Epoch: 2, Force: reboots})
		alpha.sh("echo acknowledged >/srv/db/since; kill -9 $(" + of("db", keeperOf) + ")")
		alpha.until(`[ -z "$(` + of("db", keeperOf) + `)" ]`)
		if s := alpha.do(step{Do: "get", Name: "db"}).Status; s.State != workload.Lost || s.Epoch != 2 {
			t.Errorf("the workload is %+v", s)
		}
		alpha.sh("test -s /srv/db/since")
	}
	alpha.do(step{Do: "rm", Name: "db"})

	alpha.do(step{Do: "leave-unpacking", Spec: writerSpec("db"), Epoch: 3})
	alpha.sh("mkdir /var/lib/drover/workloads/db/root")
	alpha.do(step{Do: "set-aside"}) // any step starts a worker
	alpha.sh("! test -e /var/lib/drover/workloads/db/root")
}

// A worker, or its host, goes down when the files of a checkpoint are in place and the tree is not.
func TestARestoreWhoseWorkerDiesChangesNoFile(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	for name, prepare := range map[string]string{"directory": "mkdir -p /srv/directory", "mount": "mkdir -p /srv/mount && mount -t tmpfs -o mode=755 disk /srv/mount"} {
		dir := "/srv/" + name
		alpha.sh(prepare + "; mkdir -m 751 " + dir + "/deep; chown 33:44 " + dir)
		spec := writerSpec(name)
		spec.Volumes = append(spec.Volumes, workload.Volume{Host: dir + "/deep/inner", Inside: "/inner"})
		alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
		alpha.until("[ -s " + dir + "/results ]")
		alpha.sh("echo inner > " + dir + "/deep/inner/file")
		alpha.do(step{Do: "checkpoint", Name: name, Dir: "/root/" + name})
		alpha.waitCount(name)
		alpha.do(step{Do: "stop", Name: name, Signal: 9})
		alpha.sh("echo later > " + dir + "/deep/inner/file; echo later > " + dir + "/later")
		list := "cd /; find ." + dir + " ./var/lib/drover/workloads/" + name + "/output | xargs stat -c '%n %i %a %u %s' | sort; cat " + dir + "/deep/inner/file"
		was := alpha.sh(list)
		for _, reboots := range []bool{false, true} {
			alpha.do(step{Do: "leave-restore", Name: name, Dir: "/root/" + name, Epoch: 1, Force: reboots})
			if is := alpha.sh("ls " + dir + "; cat " + dir + "/deep/inner/file"); is != "deep\nresults\ninner" {
				t.Errorf("the checkpoint's files are not there: %q", is)
			}
			if s := alpha.do(step{Do: "get", Name: name}).Status; s.State != workload.Exited || s.Signal != 9 {
				t.Errorf("the workload is %+v", s)
			}
			if is := alpha.sh(list); is != was {
				t.Errorf("%s: there were\n%s\nand are\n%s", name, was, is)
			}
		}
		for range 2 {
			alpha.do(step{Do: "restore", Name: name, Dir: "/root/" + name, Epoch: 1})
			alpha.countedOnce(dir + "/results")
			if is := alpha.sh("stat -c '%a %u:%g' " + dir + "/deep " + dir + "; cat " + dir + "/deep/inner/file"); is != "751 0:0\n755 33:44\ninner" {
				t.Errorf("%s is %q", dir, is)
			}
			alpha.do(step{Do: "stop", Name: name, Signal: 9})
		}
		aside := alpha.do(step{Do: "set-aside"}).Aside
		if len(aside) != 4 {
			t.Errorf("set aside are %q", aside)
		}
		alpha.do(step{Do: "rm", Name: name})
		for _, path := range aside {
			if !strings.HasPrefix(path, dir) { // output goes with its workload
				alpha.sh("! test -e " + path)
				continue
			}
			alpha.sh("test -s " + path + "/results && rm -r " + path)
		}
		alpha.sh("umount " + dir + " 2>/dev/null; true")
	}
}

// A worker dies when the tree is rebuilt, and has not let it run.
func TestATreeThatIsRebuiltIsLetRunByTheNextWorker(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: writerSpec("sums"), Epoch: 1})
	alpha.until("[ -s /srv/sums/results ]")
	alpha.do(step{Do: "checkpoint", Name: "sums", Dir: "/root/sums"})
	alpha.waitCount("sums")
	alpha.do(step{Do: "stop", Name: "sums", Signal: 9})
	alpha.do(step{Do: "leave-restore", Name: "sums", Dir: "/root/sums", Epoch: 1, Keep: true})
	if s := alpha.do(step{Do: "get", Name: "sums"}).Status; s.State != workload.Running {
		t.Errorf("the workload is %+v", s)
	}
	alpha.countedOnce("/srv/sums/results")
	alpha.do(step{Do: "checkpoint", Name: "sums", Dir: "/root/again"})
	alpha.do(step{Do: "stop", Name: "sums", Signal: 9})
}

func TestACheckpointThatCannotBeWrittenLeavesNothing(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	alpha.do(step{Do: "start", Spec: writerSpec("sums"), Epoch: 1})
	alpha.until("[ -s /srv/sums/results ]")
	alpha.sh("head -c 20000000 /dev/urandom > /srv/sums/large; mkdir /root/small /root/there; mount -t tmpfs -o size=10M,mode=700 small /root/small; mount --bind /srv /root/there")
	for dir, says := range map[string]string{
		"/root/small/sums":                           "need 2",
		"/srv/sums/checkpoint":                       "lies in /srv/sums",
		"/root/there/sums/here":                      "lies in /srv/sums",
		"/var/lib/drover/workloads/sums/output/here": "lies in /var/lib/drover",
	} {
		o := alpha.try(step{Do: "checkpoint", Name: "sums", Dir: dir})
		if o.Kind != "refused" || !strings.Contains(o.Error, says) || o.Next == "" {
			t.Errorf("into %s: %+v, want it to say %q", dir, o, says)
		}
		alpha.sh("! test -e " + dir)
		alpha.waitCount("sums")
	}
	alpha.sh("umount /root/small /root/there")
}

// A file that has lost its name and is still open is in the checkpoint under one of CRIU's.
func TestADeletedFileThatIsOpenIsRestoredTwice(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	spec := writerSpec("sums")
	spec.Command[2] = "echo kept > /data/gone; ln /data/gone /data/other; exec 4</data/gone; rm /data/gone; " + writer
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	alpha.until("[ -s /srv/sums/results ]")
	alpha.do(step{Do: "checkpoint", Name: "sums", Dir: "/root/sums"})
	for range 2 {
		alpha.do(step{Do: "stop", Name: "sums", Signal: 9})
		pid := alpha.do(step{Do: "restore", Name: "sums", Dir: "/root/sums", Epoch: 1}).Status.Pid
		alpha.countedOnce("/srv/sums/results")
		if is := alpha.sh("cat /proc/" + strconv.Itoa(pid) + "/fd/4; ls /srv/sums"); is != "kept\nother\nresults" {
			t.Errorf("there is %q", is)
		}
	}
}

// reseal makes the manifest agree with an image that was changed.
const reseal = `
import hashlib, json, os
m = json.load(open("drover-manifest.json"))
for f in m["files"]:
    if f["name"] == "pstree.img":
        f["size"], f["sha256"] = 1, hashlib.sha256(b"x").hexdigest()
b = json.dumps(m).encode()
open("drover-manifest.json", "wb").write(b)
open("drover-manifest.sha256", "w").write(hashlib.sha256(b).hexdigest())
`

// copyFile copies a file from one host to another.
func copyFile(t *testing.T, from, to site, path string) {
	t.Helper()
	b, err := os.ReadFile(from.Path(path))
	if err == nil {
		err = os.WriteFile(to.Path(path), b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
