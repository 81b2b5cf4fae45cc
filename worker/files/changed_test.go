package files

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// settled returns a volume with the file deep/file, and a moment after its last change.
func settled(t *testing.T) (list List, file string, since Moment) {
	t.Helper()
	dir := t.TempDir()
	file = filepath.Join(dir, "deep", "file")
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, []byte("old"), 0o600)); err != nil {
		t.Fatal(err)
	}
	Now().Pass()
	since = Now()
	since.Pass()
	return List{{Host: dir}}, file, since
}

func TestEveryKindOfChangeIsFound(t *testing.T) {
	for name, change := range map[string]func(file string) error{
		"a write":      func(file string) error { return os.WriteFile(file, []byte("new"), 0o600) },
		"a new file":   func(file string) error { return os.WriteFile(file+"2", nil, 0o600) },
		"a removal":    os.Remove,
		"a rename":     func(file string) error { return os.Rename(file, file+"2") },
		"a truncation": func(file string) error { return os.Truncate(file, 1) },
		"a new mode":   func(file string) error { return os.Chmod(file, 0o400) },
		"a write that is dated back": func(file string) error {
			return errors.Join(os.WriteFile(file, []byte("new"), 0o600), os.Chtimes(file, time.Unix(1, 0), time.Unix(1, 0)))
		},
	} {
		list, file, since := settled(t)
		if err := change(file); err != nil {
			t.Fatal(err)
		}
		if changed, err := list.ChangedSince(t.Context(), since); !changed || err != nil {
			t.Errorf("%s: changed is %t: %v", name, changed, err)
		}
	}
}

func TestReadingChangesNothing(t *testing.T) {
	list, file, since := settled(t)
	if _, err := os.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	if changed, err := list.ChangedSince(t.Context(), since); changed || err != nil {
		t.Errorf("changed is %t: %v", changed, err)
	}
}

func TestWhatCannotBeToldCountsAsChanged(t *testing.T) {
	list, file, since := settled(t)
	if changed, _ := list.ChangedSince(t.Context(), Moment{}); !changed {
		t.Error("unchanged since an unknown moment")
	}
	if changed, _ := (List{{Number: Layer}}).ChangedSince(t.Context(), since); !changed {
		t.Error("a layer whose path is not known is unchanged")
	}
	late, cancel := context.WithCancel(t.Context())
	cancel()
	if changed, _ := list.ChangedSince(late, since); !changed {
		t.Error("unchanged without the time to look")
	}
	if changed, err := (List{{Host: file + "2"}}).ChangedSince(t.Context(), since); !changed || err == nil {
		t.Errorf("for a volume that is gone, changed is %t: %v", changed, err)
	}
}

func TestAClockThatIsSetBackHidesNoChange(t *testing.T) {
	list, file, since := settled(t)
	if err := os.Chmod(file, 0o400); err != nil {
		t.Fatal(err)
	}
	since.Wall = since.Wall.Add(time.Hour) // as the clock was then
	if changed, err := list.ChangedSince(t.Context(), since); !changed || err != nil {
		t.Errorf("changed is %t: %v", changed, err)
	}
}
