package host

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// folderOfABed returns an open bed "lab" that is only a folder, with a path that is too long for a socket's address.
func folderOfABed(t *testing.T) *Bed {
	t.Helper()
	t.Setenv(rootfs.TestbedEnv, filepath.Join(t.TempDir(), strings.Repeat("long", 30)))
	dir, unlock, err := claim("lab-7.1", true)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(unlock)
	return &Bed{ID: "lab-7.1", dir: dir}
}

func TestABedsOwnerIsReachedOnceItListensHoweverLongItsPathIs(t *testing.T) {
	bed := folderOfABed(t)
	if _, err := DialOwner(t.Context(), "lab"); errs.KindOf(err) != errs.Unavailable || errs.NextOf(err) == "" {
		t.Errorf("before it listens: %v, next %q", err, errs.NextOf(err))
	}
	l, err := bed.ListenAsOwner()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := DialOwner(t.Context(), "lab")
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestAHostWhosePidAnotherProcessHasIsOff(t *testing.T) {
	alpha := &Host{dir: filepath.Join(folderOfABed(t).dir, "alpha")}
	if err := os.Mkdir(alpha.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(alpha.pidFile(), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		t.Fatal(err)
	}
	if l, err := find("lab"); err != nil || !slices.Equal(l.Off, []string{"alpha"}) {
		t.Errorf("the bed is listed as %+v, %v", l, err)
	}
	if _, err := Find("lab", "alpha"); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("the host is found with %v", err)
	}
}
