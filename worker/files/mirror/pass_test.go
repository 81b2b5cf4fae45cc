package mirror

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

func shell(dir, script string) (string, error) {
	c := exec.Command("sh", "-ec", script)
	c.Dir = dir
	out, err := c.CombinedOutput()
	return string(out), err
}

// TestACopyFollowsWhateverIsDoneToFiles does one thing after the other and compares all after each.
func TestACopyFollowsWhateverIsDoneToFiles(t *testing.T) {
	t.Run("by scans", func(t *testing.T) { doAllToFiles(t, dirPair(t)) })
	eachFollower(t, doAllToFiles)
}

func doAllToFiles(t *testing.T, p *pair) {
	for _, step := range []struct {
		what, script string
		most         int64 // bytes that may be sent
	}{
		{"files of all kinds", `mkdir -p a/b empty; head -c 3000000 /dev/urandom > a/big; echo one > a/b/small; : > none; ln -s ../nowhere a/link; mkfifo -m 620 a/fifo
			mknod node c 1 3; chown 33:44 a/b/small; chmod 4751 a/b/small; touch -d '2001-02-03 04:05:06.123456789' a/b/small a/b`, 3<<20 + 8192},
		{"nothing", "true", 0},
		{"a block in the middle", "printf changed | dd of=a/big bs=1 seek=1500000 conv=notrunc status=none", 4096},
		{"blocks here and there", "for i in 7 100 101 600; do printf x$i | dd of=a/big bs=1 seek=$((i*4096+5)) conv=notrunc status=none; done", 4 * 4096},
		{"the end", "printf more >> a/big", 2 * 4096},
		{"cut short", "truncate -s 1000001 a/big", 4096},
		{"cut short and longer again", "truncate -s 500 a/big; truncate -s 900000 a/big", 4096},
		{"names that are no UTF-8", `n=$(printf 'caf\351'); echo 1 > $n; echo 2 > $(printf 'caf\350'); mkdir $n.d; ln -s $n $n.d/$n`, 8192},
		{"and all of them renamed", `for f in caf*; do mv $f x$f; done; rm -r xcaf*`, 0},
		{"a rename", "mv a/big a/b/renamed", 0},
		{"a rotation", "echo 1 > log; ln log log.keep; mv log log.1; echo 2 > log", 8192},
		{"another rotation", "mv log.1 log.2; mv log log.1; echo 3 > log", 4096},
		{"names that change places", "mv log.1 x; mv log.2 log.1; mv x log.2", 0},
		{"a directory renamed", "mv a c; mkdir a; echo new > a/new", 4096},
		{"a file becomes a directory", "rm log; mkdir log; mv log.1 log/1", 0},
		{"a directory becomes a file", "rm -r log; echo file > log", 4096},
		{"links", "ln c/b/renamed one; ln c/b/renamed two; ln c/link linked; rm c/b/renamed", 0},
		{"a link is parted", "cp one three; mv three two", 1 << 20},
		{"owners and modes", "chown 1:2 one; chmod 640 two; chmod 2770 c; touch -h -d 2003-03-03 c/link", 0},
		{"a replaced link", "ln -sfn /etc c/link", 0},
		{"inode numbers used again", "rm c/link node; ln -s /usr c/link; mknod node c 1 5", 0},
		{"and once more", "rm c/link; ln -s /var c/link; ln c/link twin; rm node; mknod node c 1 7", 0},
		{"a directory and files whose names begin as its does", "mkdir -p d/sub; echo 1 > d/sub/file; echo 2 > d.log; echo 3 > d-old", 3 * 4096},
		{"and all of them removed", "rm -r d d.log d-old", 0},
		{"a hole", "truncate -s 50M sparse; printf x | dd of=sparse bs=1 seek=30000000 conv=notrunc status=none", 4096},
		{"a longer hole", "truncate -s 900G sparse", 0},
		{"content in its place", "printf x | dd of=sparse bs=1 seek=800000000000 conv=notrunc status=none; fallocate -p -o 29999104 -l 4096 sparse", 4096},
		{"all gone", "rm -r ./*", 0},
	} {
		p.sh(step.script)
		if found := p.pass(Still); found.Sent > step.most {
			t.Errorf("%s: %d bytes were sent, want at most %d", step.what, found.Sent, step.most)
		}
		p.equal(step.what)
		if found := p.pass(Again); found.Looked > 0 || p.wire > 500 {
			t.Errorf("%s: looked at %d bytes again, %d on the wire", step.what, found.Looked, p.wire)
		}
	}
}

func TestAttributesAreCarried(t *testing.T) {
	p := dirPair(t)
	p.sh("echo 1 > file; echo 2 > tool; mkdir dir; ln -s x link; ln file second")
	acl := func(perms byte) []byte { // version 2; the owner, uid 33, the group, the mask, others
		b := []byte{2, 0, 0, 0}
		for _, e := range [][2]uint32{{1, ^uint32(0)}, {2, 33}, {4, ^uint32(0)}, {0x10, ^uint32(0)}, {0x20, ^uint32(0)}} {
			b = append(b, byte(e[0]), 0, perms, 0, byte(e[1]), byte(e[1]>>8), byte(e[1]>>16), byte(e[1]>>24))
		}
		return b
	}
	capabilities := append([]byte{1, 0, 0, 2, 0, 4, 0, 0}, make([]byte, 12)...) // cap_net_bind_service=ep
	set := func(name, attribute string, value []byte) {
		t.Helper()
		if err := unix.Lsetxattr(filepath.Join(p.from, name), attribute, value, 0); err != nil {
			t.Fatalf("%s of %s: %v", attribute, name, err)
		}
	}
	set("file", "user.case", []byte("kept"))
	set("file", "system.posix_acl_access", acl(4))
	set("dir", "system.posix_acl_default", acl(6))
	set("tool", "security.capability", capabilities)
	set("link", "trusted.mark", []byte("link"))
	p.pass(Still)
	p.equal("attributes")
	set("file", "user.case", []byte("other"))
	if err := errors.Join(unix.Lremovexattr(p.from+"/dir", "system.posix_acl_default"), os.WriteFile(p.from+"/tool", []byte("new"), 0)); err != nil {
		t.Fatal(err) // writing has taken the capabilities away
	}
	set("tool", "security.capability", capabilities)
	if found := p.pass(Still); found.Sent > 4096 {
		t.Errorf("%d bytes were sent for attributes", found.Sent)
	}
	p.equal("changed attributes")
}

// TestACopyIsNobodyElsesUntilAllIsThere: its own directory gets its attributes last, and closed again if the tree goes
// on.
func TestACopyIsNobodyElsesUntilAllIsThere(t *testing.T) {
	p := dirPair(t)
	p.sh("echo 1 > file; chmod 755 .; chown 33 .")
	if err := errors.Join(os.Chmod(p.to, 0o777), os.Chown(p.to, 33, 33)); err != nil {
		t.Fatal(err)
	}
	for i, l := range []PassOptions{{}, {}, {When: Still}, {When: Again, Last: true}, {}, {When: Still, Last: true}, {When: Still}} {
		p.opts(l)
		info, err := os.Stat(p.to)
		if err != nil {
			t.Fatal(err)
		}
		if open := info.Mode().Perm() == 0o755; open != l.Last || !open && info.Mode().Perm() != 0o700 {
			t.Errorf("after pass %d, %+v, it has mode %v", i, l, info.Mode())
		}
	}
	p.pass(Again)
	p.equal("in the end")
}

// TestADirectoryIsClosedBeforeNewFilesComeIntoIt looks at the copy when the content of a new file has just come.
func TestADirectoryIsClosedBeforeNewFilesComeIntoIt(t *testing.T) {
	for what, script := range map[string]string{
		"a mode": "chmod 700 dir", "an owner": "chown 33:33 dir; chmod 750 dir", "the mode of one above": "chmod 700 .; chmod 711 dir",
	} {
		t.Run(what, func(t *testing.T) {
			p := dirPair(t)
			p.sh("mkdir dir; chown 44:44 dir; chmod 755 dir; echo old > dir/old")
			p.pass(Running)
			p.sh(script + "; echo secret > dir/new")
			v, err := p.volume(p.from)
			if err != nil {
				t.Fatal(err)
			}
			defer v.Dir.Close()
			var b bytes.Buffer
			if _, err := p.source.Pass(t.Context(), []Volume{v}, PassOptions{Writers: FindWriters(Running, nil, func() []int { return nil })}, &b); err != nil {
				t.Fatal(err)
			}
			before, _, found := bytes.Cut(b.Bytes(), []byte("secret\n"))
			if !found {
				t.Fatal("the file's content was not sent")
			}
			come := b.Bytes()[:len(before)+len("secret\n")]
			if err := Apply(t.Context(), bytes.NewReader(come), func(Copy) (Volume, error) { return p.volume(p.to) }); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("half a pass: %v", err)
			}
			var st unix.Stat_t
			if err := unix.Stat(p.to+"/dir", &st); err != nil || st.Mode&0o777 != 0o700 || int(st.Uid) != os.Geteuid() {
				t.Errorf("the directory has mode %o and owner %d, %v", st.Mode, st.Uid, err)
			}
			if content, err := os.ReadFile(p.to + "/dir/new"); string(content) != "secret\n" {
				t.Errorf("the file has %q, %v", content, err)
			}
		})
	}
}

func TestDigestsTakeNoMoreMemoryThanTheyMay(t *testing.T) {
	p := dirPair(t)
	p.sh("head -c 3000000 /dev/urandom | tr x z > a; head -c 9000000 /dev/urandom | tr x z > b; head -c 3000000 /dev/urandom | tr x z > c")
	const most = 30000 // of 58600 bytes that all would take
	for _, step := range []struct {
		script string
		sent   int64
	}{
		{"true", 15000000},
		{"for f in a c; do printf x | dd of=$f bs=1 seek=2000000 conv=notrunc status=none; done", 2 * 4096},
		{"printf x | dd of=b bs=1 seek=8000000 conv=notrunc status=none; truncate -s 8500000 b", 8500000},
	} {
		p.sh(step.script)
		taken := func() int64 { return int64(p.source.kept * len(digest{})) }
		found := p.opts(PassOptions{When: Still, Last: true, Lend: func(int64) int64 { return most - taken() }})
		if taken() > most || taken() < most/2 {
			t.Errorf("%s: digests take %d bytes", step.script, taken())
		}
		if found.Sent < step.sent || step.sent < 1<<20 && found.Sent > step.sent+9000000 {
			t.Errorf("%s: %d bytes were sent, want %d", step.script, found.Sent, step.sent)
		}
		p.equal(step.script)
	}
}

func TestOnlyAVolumesFilesAreChanged(t *testing.T) {
	p := dirPair(t)
	outside := filepath.Join(filepath.Dir(p.to), "outside")
	if err := errors.Join(os.Mkdir(outside, 0o755), os.WriteFile(outside+"/kept", []byte("mine"), 0o644), os.Symlink(outside, p.to+"/out"),
		os.WriteFile(p.to+"/file", nil, 0o600), os.Mkdir(p.to+"/lost+found", 0o700)); err != nil {
		t.Fatal(err)
	}
	was := p.differencesOf(outside)
	setOn := &Attributes{Mode: unix.S_IFREG | 0o777}
	for _, r := range []record{
		{Do: doFile, Path: "../outside/x", New: true}, {Do: doFile, Path: "/etc/x", New: true}, {Do: doFile, Path: "a/../../outside/x", New: true},
		{Do: doFile, Path: "", New: true}, {Do: doFile, Path: "out/x", New: true}, {Do: doFile, Path: "out/kept"}, {Do: doFile, Path: "out"},
		{Do: doDir, Path: "out/x"}, {Do: doDrop, Path: "out/kept"}, {Do: doDrop, Path: "."}, {Do: doDrop, Path: ""}, {Do: doDrop, Path: ".."},
		{Do: doKeep, Path: "out/kept", Number: 1}, {Do: doPlace, Path: "out/x", Number: 1}, {Do: doPlace, Path: "x", Number: 7},
		{Do: doSetAttributes, Path: "out/kept", Attributes: setOn}, {Do: doSetAttributes, Path: "file"}, {Do: doSetAttributes, Path: "x", New: true, Attributes: setOn},
		{Do: doDrop, Path: "lost+found/x"}, {Do: doFile, Path: "lost+found", New: true}, {Do: doFile, Path: strings.Repeat("a/", 3000) + "b", New: true},
		{Do: doData, Size: 1}, {Do: doHole, Size: 1}, {Do: "burn", Path: "file"}, {Do: doVolume, Volume: 7},
		{Do: doFile, Path: "file", Size: -1},
	} {
		if err := p.apply(record{Do: doVolume}, r); err == nil {
			t.Errorf("done: %+v", r)
		} else if strings.Contains(err.Error(), "\n") {
			t.Errorf("%+v: %v", r, err)
		}
	}
	for _, r := range []record{{Do: doData, At: 5, Size: 6}, {Do: doData, At: -1, Size: 1}, {Do: doData, Size: -1}, {Do: doHole, At: 11, Size: 1}, {Do: doHole, At: 1 << 62, Size: 1 << 62}} {
		if err := p.apply(record{Do: doVolume}, record{Do: doFile, Path: "file", Size: 10}, r); errs.KindOf(err) != errs.Invalid {
			t.Errorf("done: %+v, %v", r, err)
		}
	}
	if is := p.differencesOf(outside); is != was {
		t.Errorf("outside there is\n%s\nwas\n%s", is, was)
	}
}

func (p *pair) differencesOf(dir string) string {
	out, err := shell(dir, "stat -c '%n %a %u %s %Y' . ./*; cat ./*")
	if err != nil {
		p.Fatal(err)
	}
	return out
}

func (p *pair) apply(all ...record) error {
	var b bytes.Buffer
	if err := write(&b, all...); err != nil {
		p.Fatal(err)
	}
	b.Write(make([]byte, 100))
	return Apply(context.Background(), &b, func(c Copy) (Volume, error) {
		n := c.Number
		if n != 0 {
			return Volume{}, errs.New(errs.Invalid, "there is no volume %d", n)
		}
		return p.volume(p.to)
	})
}

// TestWhatADumpDoesToFilesIsFoundOnceItIsOver: CRIU gives files that have lost their names others while it writes.
func TestWhatADumpDoesToFilesIsFoundOnceItIsOver(t *testing.T) {
	p := dirPair(t)
	p.sh("mkdir -p a/b c; echo 1 > a/b/file; echo 2 > c/file")
	p.pass(Still)
	p.sh("ln a/b/file a/b/link_remap.1; rm c/file")
	p.pass(Again)
	p.equal("after the dump")
	p.sh("rm a/b/link_remap.1")
	p.pass(Again)
	p.equal("after its end")
}

// An overlay gives a file another inode below when it is written to for the first time. What was read before says nothing of it then.
func TestAFileThatMovesToAnotherLayerIsReadThere(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"lower", "upper", "merged"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	disk := filepath.Join(dir, "upper")
	mount(t, "-t", "tmpfs", "-o", "size=64m", "drover-test", disk)
	for _, name := range []string{"files", "work"} {
		if err := os.Mkdir(filepath.Join(disk, name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	table := bytes.Repeat([]byte("data"), 2*worthMapping/4)
	if err := os.WriteFile(filepath.Join(dir, "lower", "table"), table, 0o600); err != nil {
		t.Fatal(err)
	}
	merged := filepath.Join(dir, "merged")
	mount(t, "-t", "overlay", "-o", fmt.Sprintf("lowerdir=%s/lower,upperdir=%s/files,workdir=%s/work", dir, disk, disk), "overlay", merged)
	p := newPair(t, merged, t.TempDir())
	p.pass(Running)
	p.pass(Running) // it is young, and looked at again
	p.sh("printf new | dd of=table conv=notrunc seek=3000000 bs=1 status=none")
	p.pass(Running)
	p.sh("printf newer | dd of=table conv=notrunc seek=3000000 bs=1 status=none")
	p.pass(Still)
	p.equal("after the file was written to")
}

func TestAPassThatIsBrokenOffSaysWhichFileItWasAt(t *testing.T) {
	p := dirPair(t)
	p.sh("echo 1 > a; head -c 3000000 /dev/urandom > big")
	v, err := p.volume(p.from)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Dir.Close()
	r, w := io.Pipe()
	begun := time.Now()
	go func() {
		_, _ = io.CopyN(io.Discard, r, 1<<20)
		time.Sleep(time.Since(begun)) //nolint:forbidigo // so big takes longer than a, however long that had to wait for a CPU
		r.Close()
	}()
	found, err := p.source.Pass(t.Context(), []Volume{v}, PassOptions{Writers: FindWriters(Running, nil, func() []int { return nil })}, w)
	if err == nil || found.Longest.Path != "big" {
		t.Errorf("%+v, %v", found, err)
	}
}
