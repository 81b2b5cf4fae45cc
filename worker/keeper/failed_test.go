package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

func TestTheEndOfAFailedLogIsKeptWithinBounds(t *testing.T) {
	dir, kept := t.TempDir(), filepath.Join(t.TempDir(), "failed")
	images, err := os.Open(dir)
	if err = errors.Join(err, os.WriteFile(dir+"/restore.log", []byte(strings.Repeat("x", 2*failedLogSize)+"the cause"), 0o644)); err != nil {
		t.Fatal(err)
	}
	defer images.Close()
	cause := errs.New(errs.Refused, "CRIU: the cause: %w", engine.ErrConflict).WithNext("do this")
	c := &Client{}
	for i := range maxFailedLogs + 3 {
		c.FailedLog = filepath.Join(kept, fmt.Sprint(i, ".log"))
		err = c.keepLog(cause, images, "restore.log")
	}
	if !strings.Contains(err.Error(), c.FailedLog) || !errors.Is(err, engine.ErrConflict) || errs.KindOf(err) != errs.Refused || errs.NextOf(err) != "do this" {
		t.Errorf("the error is %+v", err)
	}
	log, _ := os.ReadFile(c.FailedLog)
	if st, err := os.Stat(c.FailedLog); err != nil || st.Mode() != 0o600 || len(log) != failedLogSize || !strings.HasSuffix(string(log), "the cause") {
		t.Errorf("the log has %d bytes: %v, %v", len(log), st, err)
	}
	if all, _ := os.ReadDir(kept); len(all) != maxFailedLogs {
		t.Errorf("%d logs are kept", len(all))
	}
	if err := c.keepLog(cause, images, "dump.log"); err.Error() != cause.Error() {
		t.Errorf("without a log, the error is %v", err)
	}
}

func TestTheLogOfACancelledRestoreIsKeptOnlyIfItHasHung(t *testing.T) {
	for log, want := range map[string]bool{"begun": false, "begun" + proc.Stacks([]int{os.Getpid()}): true} {
		dir := t.TempDir()
		images, err := os.Open(dir)
		if err = errors.Join(err, os.WriteFile(dir+"/restore.log", []byte(log), 0o600)); err != nil {
			t.Fatal(err)
		}
		c := &Client{FailedLog: filepath.Join(t.TempDir(), "kept.log")}
		err = errors.Join(c.keepLog(context.Canceled, images, "restore.log"), images.Close())
		if kept, _ := os.ReadFile(c.FailedLog); (string(kept) == log) != want || !errors.Is(err, context.Canceled) {
			t.Errorf("of %q, %q is kept: %v", log, kept, err)
		}
	}
}
