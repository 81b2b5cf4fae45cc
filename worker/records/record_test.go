package records

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

func TestRecordsComeBackAsTheyWereSaved(t *testing.T) {
	s := &Store{dir: t.TempDir()}
	if all, err := s.load(); err != nil || len(all) != 0 {
		t.Fatalf("an empty store holds %v, %v", all, err)
	}
	r := Record{
		Format: Format, Spec: workload.Spec{Name: "w", Kind: workload.Run, Command: []string{"x"}}, Epoch: 7, State: workload.Migrating, Pid: 5, Birth: 6,
		Migration: "m", Role: "source", Place: Place{Cgroup: "/c", Made: []string{"/a"}}, KeepStopped: []int{3},
	}
	if err := s.save(r); err != nil {
		t.Fatal(err)
	}
	r.Epoch = 8
	if err := s.save(r); err != nil {
		t.Fatal(err)
	}
	all, err := s.load()
	if err != nil || len(all) != 1 || !reflect.DeepEqual(all[0], r) {
		t.Fatalf("loaded %+v, %v; want %+v", all, err, r)
	}
	info, err := os.Stat(s.file("w"))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the record's mode is %v, %v", info.Mode(), err)
	}
}

func TestATornRecordIsAnErrorNotAForgottenTree(t *testing.T) {
	for _, content := range []string{"", "{", `{"spec":{"name":"other"}}`} {
		s := &Store{dir: t.TempDir()}
		if err := os.MkdirAll(s.Home("w"), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(s.file("w"), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := s.load(); err == nil || errs.NextOf(err) == "" {
			t.Errorf("a record of %q was loaded: %v", content, err)
		}
	}
}

func TestTheRecordOfAWorkloadThatMovedAwayHasNothingSecret(t *testing.T) {
	r := Record{Spec: workload.Spec{Name: "db", Command: []string{"run", "SECRET"}, Env: []string{"KEY=SECRET"}}, State: workload.Running}
	left, err := json.Marshal(r.Left(2))
	if err != nil || strings.Contains(string(left), "SECRET") || !strings.Contains(string(left), `"epoch":2`) {
		t.Errorf("left is %s, %v", left, err)
	}
}

func TestANewClusterMayUseANameThatTheOldOneHasRemoved(t *testing.T) {
	dir := t.TempDir()
	start := func() *Store {
		s, err := OpenStore(dir)
		if err := errors.Join(err, s.ForgetOldCluster()); err != nil {
			t.Fatal(err)
		}
		return s
	}
	removed := Record{Spec: workload.Spec{Name: "removed"}, Epoch: 5, State: Gone}
	if err := errors.Join(start().Put(removed), start().Put(Record{Spec: workload.Spec{Name: "runs"}, Epoch: 5, State: workload.Running})); err != nil {
		t.Fatal(err)
	}
	if start().Get("removed").NotOlder(1) == nil {
		t.Error("after a restart, a late order of its own cluster is taken")
	}
	if err := os.WriteFile(filepath.Join(dir, workload.JoinedFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	start()
	if s := start(); s.Get("removed").NotOlder(1) != nil || s.Get("runs").Epoch != 5 {
		t.Errorf("after a join it has %+v", s.All())
	}
	if err := start().Put(removed); err != nil || start().Get("removed").NotOlder(1) == nil {
		t.Errorf("it forgets the new cluster's epochs too: %v", err)
	}
}
