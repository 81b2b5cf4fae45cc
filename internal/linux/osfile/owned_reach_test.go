package osfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/errs"
)

// TestOnlyLinksThatNobodyElseCanHavePutThereAreFollowed reaches a directory of root's by links in all kinds of places.
func TestOnlyLinksThatNobodyElseCanHavePutThereAreFollowed(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Fatal("the test makes other users' directories")
	}
	roots := private(t)
	if err := os.Mkdir(filepath.Join(roots, "inner"), 0o700); err != nil {
		t.Fatal(err)
	}
	user := func(dir string) string {
		if err := os.Chown(dir, 65534, 65534); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	// through makes a link to root's directory in dir, which belongs to uid.
	through := func(dir string, uid int) string {
		link := filepath.Join(dir, "link")
		if err := errors.Join(os.Symlink(roots, link), os.Lchown(link, uid, uid)); err != nil {
			t.Fatal(err)
		}
		return link
	}
	below := func(dir string) string {
		inner := filepath.Join(dir, "data")
		if err := os.Mkdir(inner, 0o755); err != nil {
			t.Fatal(err)
		}
		return inner
	}
	for what, c := range map[string]struct {
		path    string
		refused bool
	}{
		"root's own":                          {roots, false},
		"another user's":                      {user(private(t)), false},
		"below another user's":                {below(user(private(t))), false},
		"by a link of root's":                 {through(private(t), 0), false},
		"on by a link of root's":              {filepath.Join(through(private(t), 0), "inner"), false},
		"by a link of root's in a sticky one": {through(chmod(t, private(t), 0o777|os.ModeSticky), 0), false},
		"by another user's in a sticky one":   {through(chmod(t, private(t), 0o777|os.ModeSticky), 65534), true},
		"by a link in another user's":         {through(user(private(t)), 65534), true},
		"by root's link in another user's":    {through(user(private(t)), 0), true},
		"by a link deep in another user's":    {through(below(user(private(t))), 0), true},
		"on by a link in another user's":      {filepath.Join(through(user(private(t)), 65534), "inner"), true},
		"by a link that a group may change":   {through(chmod(t, private(t), 0o775), 0), true},
	} {
		f, err := Reach(c.path)
		if got := errs.KindOf(err) == errs.Refused && errs.NextOf(err) != ""; got != c.refused || !got && err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if err == nil {
			f.Close()
		}
		missing := filepath.Join(c.path, "not", "yet")
		if got := errs.KindOf(Reachable(missing)) == errs.Refused; got != c.refused {
			t.Errorf("%s, with more to be made: %v", what, Reachable(missing))
		}
		if _, err := Reach(missing); !c.refused && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: what is not there: %v", what, err)
		}
	}
	loop := filepath.Join(private(t), "loop")
	if err := os.Symlink(loop, loop); err != nil {
		t.Fatal(err)
	}
	if _, err := Reach(loop); err == nil {
		t.Error("a link to itself leads somewhere")
	}
}
