package rootfs

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPackagesOfALayerAreInstalledApartFromTheMachine(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, err := Dir()
	check(err)
	release, err := Use(t.Context(), os.Stderr)
	check(err)
	defer release()
	bed := filepath.Dir(root)
	scratch, err := os.MkdirTemp(bed, "building-") // an overlay cannot write to every kind of file system
	check(err)
	defer os.RemoveAll(scratch)

	const look = "readlink /proc/self/ns/net /proc/self/ns/uts /proc/self/ns/ipc; findmnt -no VFS-OPTIONS /proc; findmnt -no VFS-OPTIONS /sys"
	observer := filepath.Join(scratch, "observer")
	check(os.MkdirAll(filepath.Join(observer, "etc/dpkg/dpkg.cfg.d"), 0o755))
	check(os.WriteFile(filepath.Join(observer, "etc/dpkg/dpkg.cfg.d/look"), []byte("post-invoke=("+look+") >/seen\n"), 0o644))

	unlock, err := Lock(t.Context(), os.Stderr, filepath.Join(bed, "layers.lock"), unix.LOCK_EX) // for apt's lists
	check(err)
	defer unlock()
	from, err := mirror(t.Context())
	check(err)
	layer := filepath.Join(scratch, "layer")
	check(installOver(t.Context(), listsOf(bed, from), layer, []string{observer, root}, extra{packages: []string{"hello"}}))

	text, err := os.ReadFile(filepath.Join(layer, "upper/seen"))
	check(err)
	seen := strings.Fields(string(text))
	if len(seen) != 5 {
		t.Fatalf("dpkg has seen %q", seen)
	}
	for i, kind := range []string{"net", "uts", "ipc"} {
		own, err := os.Readlink("/proc/self/ns/" + kind)
		check(err)
		if seen[i] == own {
			t.Errorf("dpkg runs in the machine's namespace %s", own)
		}
	}
	if !strings.HasPrefix(seen[3], "ro,") || !strings.HasPrefix(seen[4], "ro,") {
		t.Errorf("dpkg has /proc and /sys with the options %q, want them read-only", seen[3:])
	}
}
