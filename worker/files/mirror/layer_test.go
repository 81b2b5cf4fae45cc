package mirror

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// overlayOn mounts an overlay of dir/lower and dir/upper, and returns where.
func overlayOn(t *testing.T, dir, upper string) string {
	merged := t.TempDir()
	mount(t, "-t", "overlay", "-o", fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/%[2]s,workdir=%[1]s/%[2]s.work,metacopy=on", dir, upper), "overlay", merged)
	return merged
}

// layers returns a directory with a lower layer, and the empty upper ones "from" and "to".
func layers(t *testing.T) string {
	dir := t.TempDir()
	mount(t, "-t", "tmpfs", "-o", "size=16m", "drover-test", dir)
	newPair(t, dir, "").sh(`mkdir lower from to from.work to.work; cd lower; mkdir emptied renamed
		for f in emptied/a renamed/b removed dressed written; do echo $f > $f; done`)
	return dir
}

func TestTheCopyOfALayerShowsTheSameFiles(t *testing.T) {
	dir := layers(t)
	p := newPair(t, overlayOn(t, dir, "from"), "")
	open := func(name string) (Volume, error) {
		d, err := os.Open(filepath.Join(dir, name))
		return Volume{Dir: d, Skip: func(string) bool { return false }, About: Layer}, err
	}
	for i, change := range []string{"chmod 600 dressed written; touch emptied/c; rm removed", "rm -r emptied; mkdir emptied; mv renamed other; echo more >> written"} {
		p.sh(change)
		from, err := open("from")
		var wire bytes.Buffer
		if err == nil {
			_, err = p.source.Pass(t.Context(), []Volume{from}, PassOptions{Last: i == 1, Writers: &Writers{}}, &wire)
			from.Dir.Close()
		}
		if err == nil {
			err = Apply(t.Context(), &wire, func(Copy) (Volume, error) { return open("to") })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	p.to = overlayOn(t, dir, "to")
	p.equal("through overlays")
}

func TestAMappedFileIsKnownByItsInodeInTheLayer(t *testing.T) {
	dir := layers(t)
	merged := overlayOn(t, dir, "from")
	f, err := os.OpenFile(merged+"/written", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	memory, err := unix.Mmap(int(f.Fd()), 0, 1, unix.PROT_WRITE, unix.MAP_SHARED)
	if f.Close(); err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(memory)
	// A container's paths begin at its overlay. This process's do not.
	upper := t.TempDir()
	newPair(t, upper, "").sh("mkdir -p ." + filepath.Dir(merged) + "; ln -s " + dir + "/from ." + merged)
	pids := []int{os.Getpid()}
	w := FindWriters(Still, nil, func() []int { return pids })
	w.InLayer(upper, pids)
	var st unix.Stat_t
	if err := unix.Stat(dir+"/from/written", &st); err != nil || !w.files[st.Ino] {
		t.Errorf("inode %d is not among %v: %v", st.Ino, w.files, err)
	}
}
