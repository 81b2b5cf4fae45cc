package objects

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"

	"drover/testenv/s3model"
)

func modelBucket(t *testing.T) (*s3model.Bucket, Store) {
	t.Helper()
	on, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	model, file := s3model.Serve(on, "backups"), filepath.Join(t.TempDir(), "offsite.yaml")
	t.Cleanup(func() { model.Close() })
	if err := os.WriteFile(file, model.Credentials(), 0o600); err != nil {
		t.Fatal(err)
	}
	store, err := Open(model.Target("drover"), "db", file)
	if err != nil {
		t.Fatal(err)
	}
	return model, store
}

func TestABucketKeepsTheContractOfAStore(t *testing.T) {
	model, store := modelBucket(t)
	ctx := t.Context()
	for i := range 45 {
		if err := store.Put(ctx, fmt.Sprintf("packs/%d", i), []byte("content")); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(store.Put(ctx, "empty", nil), store.Delete(ctx, "packs/0"), store.Delete(ctx, "packs/0")); err != nil {
		t.Fatal(err)
	}
	if all, err := store.List(ctx, "packs"); err != nil || len(all) != 44 || all[0].Name != "packs/1" || all[0].Size != 7 {
		t.Errorf("it lists %v: %v", all, err)
	}
	for at, want := range map[int64]string{0: "cont", 4: "ent", 7: ""} {
		if got, err := store.Get(ctx, "packs/1", at, 4); err != nil || string(got) != want {
			t.Errorf("at %d it has %q: %v", at, got, err)
		}
	}
	model.Lose(s3model.Packs)
	if _, err := store.Get(ctx, "packs/1", 0, 1); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a lost object gives %v", err)
	}
	if left := model.Objects(nil); len(left) != 1 || left[0].Size != 0 {
		t.Errorf("%v are left", left)
	}
}
