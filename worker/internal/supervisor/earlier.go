package supervisor

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

// assertion matches the line by which the drop-ins of earlier releases failed a start.
var assertion = regexp.MustCompile(`(?m)^AssertPathExists=(.+)$`)

// UpdateDropIns brings the drop-ins that earlier releases of drover wrote up to date, including drop-ins that no
// workload's record refers to any more.
func UpdateDropIns(ctx context.Context) error {
	if !Booted() {
		return nil
	}
	changed, err := updateDropIns(units)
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

// updateDropIns turns the assertions of drover's drop-ins below dir into conditions. The files keep their times, which
// say since when a unit is disarmed.
func updateDropIns(dir string) (changed bool, err error) {
	paths, _ := filepath.Glob(filepath.Join(globEscaper.Replace(dir), "*.service.d", "zz-drover*.conf")) // the pattern is valid
	for _, path := range paths {
		was, unread := os.ReadFile(path)
		if unread != nil || !bytes.HasPrefix(was, []byte("# drover ")) || !assertion.Match(was) {
			continue
		}
		since := writtenAt(path)
		failed := writeDropIn(path, string(assertion.ReplaceAll(was, []byte("ConditionPathExists=$1"))))
		if failed == nil {
			changed, failed = true, os.Chtimes(path, time.Time{}, since)
		}
		err = errors.Join(err, failed)
	}
	return changed, err
}
