package resources

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// arriveTogether receives workloads that have one volume each, by their names.
func arriveTogether(t *testing.T, h *Host, dirs map[string]string) {
	t.Helper()
	var all []records.Record
	var members []volumes.Member
	for name, dir := range dirs {
		r := records.Record{State: records.Reserved, Migration: migration.ID(name + "-1"), Spec: workload.Spec{Name: name, Volumes: []workload.Volume{{Host: dir, Inside: dir}}}}
		all, members = append(all, r), append(members, volumes.MemberOf(r.Spec, r.Migration))
	}
	var arrivals sync.WaitGroup
	for i, r := range all {
		arrivals.Go(func() {
			var err error
			r.Place, err = h.Plan(r.Spec, true, Awaited(nil, volumes.NewCommon(members[i], slices.Delete(slices.Clone(members), i, i+1))))
			save := func() error {
				saved := r
				saved.Place.Volumes = slices.Clone(r.Place.Volumes)
				return h.Store.Put(saved)
			}
			if err = errors.Join(err, save(), h.ReceiveCommonVolumes(t.Context(), &r, save)); err != nil {
				t.Error(err)
			}
		})
	}
	arrivals.Wait()
}

// The members of a set arrive side by side, so what one of them sees in the place of another's directory means nothing.
func TestAMemberDoesNotInspectWhatAnotherOneReplaces(t *testing.T) {
	dir := t.TempDir()
	h, site := hostIn(t, dir), filepath.Join(dir, "site")
	uploads := filepath.Join(site, "uploads")
	if err := errors.Join(os.Mkdir(site, 0o755), os.WriteFile(uploads, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	spec := workload.Spec{Name: "a", Volumes: []workload.Volume{{Host: uploads, Inside: uploads}}}
	c := volumes.NewCommon(volumes.MemberOf(spec, "a-1"), []volumes.Member{{Name: "b", Migration: "b-1", Dirs: []string{site}}})
	p, err := h.Plan(spec, true, Awaited(nil, c))
	if err != nil || p.CommonVolumes != c || len(p.Volumes) != 1 || !p.Volumes[0].Inner || p.Volumes[0].SetAside != "" {
		t.Errorf("the plan is %+v, %v; want an inner volume that sets nothing aside", p, err)
	}
}

func TestTheLastMemberToLeaveCleansUpForAll(t *testing.T) {
	for _, order := range [][]string{{"a", "b", "c"}, {"c", "b", "a"}, {"b", "a", "c"}} {
		dir := t.TempDir()
		h, site := hostIn(t, dir), filepath.Join(dir, "site")
		uploads := filepath.Join(site, "var/uploads")
		own, brought := filepath.Join(uploads, "the host's"), filepath.Join(uploads, "the set's")
		if err := errors.Join(os.MkdirAll(uploads, 0o755), os.WriteFile(own, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		arriveTogether(t, h, map[string]string{"a": uploads, "b": site, "c": site})
		if err := os.WriteFile(brought, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, name := range order {
			if files.Exists(own) || !files.Exists(brought) {
				t.Fatalf("in the order %v, the files have changed while %s is here", order, name)
			}
			r := h.Store.Get(name)
			for range 2 { // as after a crash
				if err := h.TearDown(t.Context(), r.Spec, r.Place, MoveAway, nil); err != nil {
					t.Fatal(err)
				}
			}
			if err := h.Store.Put(r.Left(r.Epoch)); err != nil {
				t.Fatal(err)
			}
		}
		if aside, _ := h.Asides.List(); !files.Exists(own) || files.Exists(brought) || len(aside) > 0 || files.Exists(h.departureList()) {
			t.Errorf("in the order %v, the host is not as it was; set aside are %v", order, aside)
		}
	}
}
