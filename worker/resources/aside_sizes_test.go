package resources

import (
	"errors"
	"os"
	"testing"
	"testing/synctest"

	"drover/internal/wait"
)

func TestWhatIsSetAsideGetsItsSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		l, dir := NewAsides(t.TempDir()), t.TempDir()
		if err := errors.Join(os.WriteFile(dir+"/a", make([]byte, size), 0o600), os.Link(dir+"/a", dir+"/b"), l.Add("db", "/srv/db", dir)); err != nil {
			t.Fatal(err)
		}
		go l.Measure(t.Context())
		wait.For(2 * newAsidesEvery)
		if all, err := l.Sized(); err != nil || len(all) != 1 || all[0].Bytes < size || all[0].Bytes >= 2*size {
			t.Errorf("got %+v, %v", all, err)
		}
	})
}
