package record

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/protocol"
)

func TestTheFormatOnlyRises(t *testing.T) {
	b := newBook(t).join("a")
	if f := b.Level(); f != 1 {
		t.Fatalf("a new record has format %d", f)
	}
	b.do(Format{To: protocol.Current})
	if f := b.Level(); f != protocol.Current {
		t.Errorf("it has format %d", f)
	}
	if err := b.try(Format{To: 1}); errs.KindOf(err) != errs.Conflict {
		t.Errorf("it was lowered: %v", err)
	}
	if err := b.try(Format{To: protocol.Current + 1}); !errors.Is(err, ErrUnknownType) {
		t.Errorf("a format that this release does not know: %v", err)
	}
}

func TestASnapshotHasTheRecordsFormat(t *testing.T) {
	b := newBook(t).join("a")
	for format, want := range []string{1: `{"version":1,`, 2: `{"version":2,`} {
		if format == 0 {
			continue
		}
		if format > 1 {
			b.do(Format{To: format})
		}
		var out bytes.Buffer
		if err := b.Save(&out); err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(out.String(), want) {
			t.Errorf("got %.40s, want %s", out.String(), want)
		}
		if strings.Contains(out.String(), `"format"`) != (b.Format > 0) {
			t.Errorf("format %d: a field that is newer than the snapshot: %s", b.Level(), out.String())
		}
	}
}

func TestASnapshotOfANewerReleaseIsRefused(t *testing.T) {
	s := newBook(t).join("a").State
	s.Format = protocol.Current + 1
	var out bytes.Buffer
	if err := s.Save(&out); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(&out); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("format %d", protocol.Current+1)) || errs.NextOf(err) == "" {
		t.Errorf("got %v", err)
	}
}

func TestARoleThatOlderCoordinatorsDoNotKnowWaitsForThem(t *testing.T) {
	b := newBook(t)
	mover := OperatorSet{api.Operator{Name: "dan", Key: "k1", Role: "mover"}}
	if err := b.try(mover); errs.KindOf(err) != errs.Conflict {
		t.Errorf("before all coordinators know it: %v", err)
	}
	b.do(Format{To: 2})
	if err := b.try(mover); err != nil {
		t.Error(err)
	}
	pods := OperatorSet{api.Operator{Name: "kube", Key: "k2", Role: "pods"}}
	b.do(Format{To: 8})
	if err := b.try(pods); errs.KindOf(err) != errs.Conflict {
		t.Errorf("before all coordinators know the role pods: %v", err)
	}
	b.do(Format{To: 9})
	b.do(pods)
}
