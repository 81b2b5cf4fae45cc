package volumes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// TestWhoOwnsTheDirectoryAboveGetsNothingElsewhere: a volume lies in a directory of another user, who puts links to root's directory in its place,
// beside it and above it, at any moment while the volume comes and leaves.
func TestWhoOwnsTheDirectoryAboveGetsNothingElsewhere(t *testing.T) {
	type plant func(g ground, roots string)
	instead := func(path func(g ground) string) plant {
		return func(g ground, roots string) {
			_ = os.Rename(path(g), path(g)+".taken")
			_ = os.Symlink(roots, path(g))
		}
	}
	for name, put := range map[string]plant{
		"in its place":               instead(func(g ground) string { return g.host }),
		"where its files go aside":   instead(func(g ground) string { return g.host + asideName }),
		"above it":                   instead(func(g ground) string { return filepath.Dir(g.host) }),
		"within it, while it clears": instead(func(g ground) string { return filepath.Join(g.host, underWay) }),
		"within it, where it clears": instead(func(g ground) string { return filepath.Join(g.host, asideName) }),
	} {
		for _, within := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, within %t", name, within), func(t *testing.T) {
				for at, whole := 0, false; !whole; at++ {
					g := newGround(t)
					roots, home := filepath.Join(g.dir, "roots"), filepath.Join(g.dir, "home")
					g.host = filepath.Join(home, "app", "db")
					g.write("mine")
					if err := os.Chown(home, 65534, 65534); err != nil {
						t.Fatal(err)
					}
					r := ground{t, roots, roots}
					r.write("shadow", "db/shadow")
					was := r.tree()
					v, err := Incoming(workload.Volume{Host: g.host}, nil)
					if err == nil && within {
						err = v.StayWithin()
					}
					if err != nil {
						t.Fatal(err)
					}
					n := at
					changing = func() {
						if n--; n == -1 {
							put(g, roots)
						}
					}
					_ = v.Receive()
					if root, err := v.Open(); err == nil {
						_ = root.WriteFile("shadow", []byte("mine"), 0o644)
						_ = root.Chmod(".", 0o777)
						root.Close()
					}
					_ = v.PutBack()
					changing = func() {}
					whole = n >= 0
					if is := r.tree(); is != was {
						t.Fatalf("at change %d, root's directory:\n%s\nwas\n%s", at, is, was)
					}
				}
			})
		}
	}
}

func TestADirectoryInTheVolumesPlaceIsNotTaken(t *testing.T) {
	g := newGround(t)
	v, err := Incoming(workload.Volume{Host: g.host}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Receive(); err != nil {
		t.Fatal(err)
	}
	if root, err := v.Open(); err != nil {
		t.Fatal(err)
	} else {
		root.Close()
	}
	if err := os.Rename(g.host, g.host+".taken"); err != nil {
		t.Fatal(err)
	}
	g.write("theirs")
	if _, err := v.Open(); errs.KindOf(err) != errs.Conflict {
		t.Errorf("opened: %v", err)
	}
	fd, err := unix.Open(g.host, unix.O_PATH, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := v.Is(fd); errs.KindOf(err) != errs.Conflict {
		t.Errorf("taken for it: %v", err)
	}
}

// TestAVolumeThatComesIsNobodyElsesToRead: whatever was there before.
func TestAVolumeThatComesIsNobodyElsesToRead(t *testing.T) {
	for _, within := range []bool{false, true} {
		g := newGround(t)
		g.write("mine")
		if err := os.Chown(g.host, 65534, 65534); err != nil {
			t.Fatal(err)
		}
		was := g.tree()
		v, err := Incoming(workload.Volume{Host: g.host}, nil)
		if err == nil && within {
			err = v.StayWithin()
		}
		if err == nil {
			err = v.Receive()
		}
		if err != nil {
			t.Fatal(err)
		}
		if is, err := ownershipOf(g.host); err != nil || is != (Ownership{Mode: 0o700}) {
			t.Errorf("within %t: it is %+v, %v", within, is, err)
		}
		if err := v.PutBack(); err != nil {
			t.Fatal(err)
		}
		if is := g.tree(); is != was {
			t.Errorf("within %t: after it\n%s\nwas\n%s", within, is, was)
		}
	}
}
