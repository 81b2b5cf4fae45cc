package supervisor

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"
)

// RewriteDropIns passes the text of each of drover's drop-ins through change, also of those that no workload's record
// refers to any more. The files keep their times, which say since when a unit is disarmed.
func RewriteDropIns(ctx context.Context, change func(text []byte) []byte) error {
	if !Booted() {
		return nil
	}
	changed, err := rewriteDropIns(units, change)
	if !changed {
		return err
	}
	c, failed := connect(ctx)
	if failed != nil {
		return errors.Join(err, failed)
	}
	defer c.Close()
	return errors.Join(err, reload(ctx, c))
}

func rewriteDropIns(dir string, change func([]byte) []byte) (changed bool, err error) {
	paths, _ := filepath.Glob(filepath.Join(globEscaper.Replace(dir), "*.service.d", "zz-drover*.conf")) // the pattern is valid
	for _, path := range paths {
		was, unread := os.ReadFile(path)
		if unread != nil || !bytes.HasPrefix(was, []byte("# drover ")) {
			continue
		}
		text := change(was)
		if bytes.Equal(text, was) {
			continue
		}
		since := writtenAt(path)
		failed := writeDropIn(path, string(text))
		if failed == nil {
			changed = true
			failed = os.Chtimes(path, time.Time{}, since)
		}
		err = errors.Join(err, failed)
	}
	return changed, err
}
