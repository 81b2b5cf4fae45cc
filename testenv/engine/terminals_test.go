package engine_test

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
)

// masterEnv has a victim's parent hold the master of a terminal that is locked, and that nobody has open.
const masterEnv = "DROVER_ENGINETEST_MASTER"

func init() {
	if os.Getenv(masterEnv) != "" && os.Getenv(victimEnv) == "parent" {
		unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	}
}

func TestATerminalThatIsNotOpenKeepsItsOwnerAndMode(t *testing.T) {
	onHost(t, func() {
		const terminal = "/dev/pts/0" // the host has no other
		g := newGround(t)
		s := g.start(t, masterEnv+"=1")
		must(t, os.Chown(terminal, 65534, 65533))
		must(t, os.Chmod(terminal, 0o604))
		images, err := os.Open(t.TempDir())
		must(t, err)
		defer images.Close()
		h, err := g.e.Dump(t.Context(), engine.DumpRequest{Tree: s.tree, Options: s.Options(), Images: images})
		must(t, err)
		_, err = h.Commit(t.Context())
		must(t, err)
		eventually(t, "the tree is gone", func() bool { return len(s.Look(t)) == 0 })
		h, err = g.e.Restore(t.Context(), s.Into(images))
		must(t, err)
		s.Restored(h.Pid())
		_, err = h.Commit(t.Context())
		must(t, err)
		var st unix.Stat_t
		must(t, unix.Stat(terminal, &st))
		if st.Uid != 65534 || st.Gid != 65533 || st.Mode&0o777 != 0o604 {
			t.Errorf("it belongs to %d:%d, with mode %o", st.Uid, st.Gid, st.Mode&0o777)
		}
	})
}
