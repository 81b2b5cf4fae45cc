package errs

import (
	"errors"
	"io"
	"io/fs"
	"testing"
)

func TestWrapKeepsTheCauseAndItsAdvice(t *testing.T) {
	cause := New(Refused, "read: %w", io.EOF).WithNext("try again")
	for kind, err := range map[Kind]error{Refused: Wrap(cause, "copy %s", "100%d"), Failed: WrapAs(Failed, cause, "copy %s", "100%d")} {
		if err.Error() != "copy 100%d: read: EOF" || KindOf(err) != kind || NextOf(err) != "try again" || !errors.Is(err, io.EOF) {
			t.Errorf("got %q, %s, %q", err, KindOf(err), NextOf(err))
		}
	}
	if Wrap(nil, "copy") != nil || WrapAs(Failed, nil, "copy") != nil {
		t.Error("success became an error")
	}
}

func TestExceptDropsOnlyWhatIsHarmless(t *testing.T) {
	err := Wrap(fs.ErrNotExist, "remove")
	if got := Except(err, io.EOF, fs.ErrNotExist); got != nil {
		t.Errorf("it kept %v", got)
	}
	if got := Except(err, io.EOF); !errors.Is(got, err) {
		t.Errorf("it returned %v", got)
	}
}
