package files

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// process starts a process that has mounts of its own, made by a script, and returns when that is done.
func process(t *testing.T, script string) (pid int) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", "mount --make-rprivate /; "+script+"; echo done; exec cat")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS} // it ends with its input
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		in.Close()
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	})
	if said, err := bufio.NewReader(out).ReadString('\n'); said != "done\n" {
		t.Fatalf("the mounts were not made: %q, %v", said, err)
	}
	return cmd.Process.Pid
}

func TestAnUnusualTmpfsIsLeftToCRIU(t *testing.T) {
	dir := t.TempDir()
	pid := process(t, "mount -t tmpfs top "+dir+"; cd "+dir+`
		mkdir plain sized twice again hidden shared other readonly part of 'a:b' within
		echo own > plain/file
		mount -t tmpfs -o size=64k,nr_inodes=50,mode=750,uid=1,gid=2,nodev sized sized; mkdir sized/below; mount -t tmpfs below sized/below; echo x > sized/below/file; touch file; mount --bind sized/below/file file
		mount -t tmpfs twice twice; mount --bind twice again
		mount -t tmpfs lower hidden; mount -t tmpfs upper hidden
		mount -t tmpfs shared shared; mount --make-shared shared
		mount -t tmpfs -o mpol=local other other
		mount -t tmpfs readonly readonly; mount -o remount,ro readonly
		mount -t tmpfs colon a:b`)
	all, err := OwnTmpfs(pid, []int{pid})
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]OpenedTmpfs{}
	for _, o := range all {
		defer o.Dir.Close()
		if name, err := filepath.Rel(dir, o.Inside); err == nil && !strings.HasPrefix(name, "..") {
			found[name] = o
		}
	}
	if len(found) != 3 || found["."].Source != "top" || found["sized/below"].Source != "below" {
		t.Fatalf("found %+v", found)
	}
	sized := found["sized"]
	for _, o := range []string{"size=64k", "nr_inodes=50", "mode=750", "uid=1", "gid=2"} {
		if !slices.Contains(strings.Split(sized.Options, ","), o) {
			t.Errorf("%s is not among %s", o, sized.Options)
		}
	}
	for name, there := range map[string]bool{"below": true, "below/file": false} {
		if err := unix.Faccessat(int(sized.Dir.Fd()), name, unix.F_OK, 0); (err == nil) != there {
			t.Errorf("%s: %v", name, err)
		}
	}
	if all, err := OwnTmpfs(pid, []int{pid, os.Getpid()}); len(all) > 0 || err != nil {
		t.Errorf("found %v of a tree whose processes have different mounts, %v", all, err)
	}
}

func TestATmpfsIsMadeForATreeAndNothingOfItStays(t *testing.T) {
	dir := t.TempDir()
	p := TmpfsPlace{Pid: process(t, "true"), Dir: dir + "/tmpfs"}
	kind := TmpfsKind{Source: "shm", Options: "rw,size=64k,nr_inodes=50,mode=750,inode64"}
	write := func(size int) error {
		d, err := p.Open(1, kind, false)
		if err != nil {
			return err
		}
		defer d.Close()
		fd, err := unix.Openat(int(d.Fd()), "file", unix.O_CREAT|unix.O_WRONLY|unix.O_TRUNC|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return err
		}
		f := os.NewFile(uintptr(fd), "file")
		defer f.Close()
		_, err = io.CopyN(f, zeros{}, int64(size))
		return err
	}
	if err := write(1); errs.KindOf(err) != errs.Failed {
		t.Errorf("one that is not there was opened: %v", err)
	}
	d, err := p.Open(1, kind, true)
	if err != nil {
		t.Fatal(err)
	}
	d.Close()
	if err := write(100 << 10); err != nil {
		t.Errorf("a copy has no room to spare: %v", err)
	}
	if err := p.Limit(1, kind); err == nil {
		t.Error("it was made smaller than what is in it")
	}
	if err := write(64 << 10); err != nil {
		t.Fatal(err)
	}
	if err := p.Limit(1, kind); err != nil {
		t.Fatal(err)
	}
	if err := write(65 << 10); err == nil {
		t.Error("it has more room than the tree's")
	}
	if seen, err := OwnTmpfs(p.Pid, nil); err != nil || !slices.ContainsFunc(seen, func(o OpenedTmpfs) bool {
		defer o.Dir.Close()
		return o.Inside == TmpfsPath(p.Dir, 1) && o.Source == "shm" && strings.Contains(o.Options, "size=64k") && strings.Contains(o.Options, "nr_inodes=50")
	}) {
		t.Errorf("it is not like the tree's: %+v, %v", seen, err)
	}
	if err := p.Leave(); err != nil {
		t.Fatal(err)
	}
	if err := write(1); err == nil {
		t.Error("it is still there")
	}
	for _, bad := range []TmpfsKind{{Options: "size=1k,mpol=local"}, {Options: "size=1k\x00"}, {Source: "a\x00b"}, {Options: "size=$(id)"}} {
		if _, err := p.Open(1, bad, true); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if _, err := p.Open(MaxTmpfs, kind, true); errs.KindOf(err) != errs.Invalid {
		t.Errorf("one too many: %v", err)
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}
