package files

import (
	"log/slog"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// TestADumpLeavesOutWhatIsMountedNow: a tree may mount and unmount while it is copied.
func TestADumpLeavesOutWhatIsMountedNow(t *testing.T) {
	mount := func(inside string, id int32) OpenedTmpfs {
		dir, err := os.Open(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		return OpenedTmpfs{TmpfsMount: TmpfsMount{Inside: inside, FSID: unix.Fsid{Val: [2]int32{id}}}, Dir: dir}
	}
	m := NewSender(slog.Default())
	defer m.Close()
	const dev, tmp = "mnt[/dev]:drover-tmpfs-0", "mnt[/tmp]:drover-tmpfs-3"
	many := []OpenedTmpfs{mount("/dev", 1), mount("/tmp", 4)}
	for i := range int32(MaxTmpfs) {
		many = append(many, mount("/many", 10+i))
	}
	for _, step := range []struct {
		what    string
		here    []OpenedTmpfs
		changed bool
		want    []string
	}{
		{"first", []OpenedTmpfs{mount("/dev", 1), mount("/shm", 2)}, true, []string{dev, "mnt[/shm]:drover-tmpfs-1"}},
		{"nothing", []OpenedTmpfs{mount("/shm", 2), mount("/dev", 1)}, false, []string{dev, "mnt[/shm]:drover-tmpfs-1"}},
		{"another", []OpenedTmpfs{mount("/dev", 1), mount("/shm", 3)}, true, []string{dev, "mnt[/shm]:drover-tmpfs-2"}},
		{"one gone, one new", []OpenedTmpfs{mount("/dev", 1), mount("/tmp", 4)}, true, []string{dev, tmp}},
		{"too many", many, true, []string{
			dev, tmp, "mnt[/many]:drover-tmpfs-4", "mnt[/many]:drover-tmpfs-5", "mnt[/many]:drover-tmpfs-6",
			"mnt[/many]:drover-tmpfs-7",
		}},
	} {
		if changed := m.Meet(step.here); changed != step.changed {
			t.Errorf("%s: changed %v", step.what, changed)
		}
		if got := m.External(); !slices.Equal(got, step.want) {
			t.Errorf("%s: the dump leaves out %q, want %q", step.what, got, step.want)
		}
	}
}
