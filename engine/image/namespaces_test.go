package image

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// writeInventory writes an inventory by a CRIU that stood in namespaces of those numbers.
func writeInventory(t *testing.T, dir string, ipc, uts uint64) {
	t.Helper()
	var ids, entry []byte
	for field, v := range []uint64{0, 11, 12, 13, 14, 1, 2, ipc, uts, 5} {
		if v != 0 {
			ids = protowire.AppendVarint(protowire.AppendTag(ids, protowire.Number(field), protowire.VarintType), v)
		}
	}
	entry = protowire.AppendVarint(protowire.AppendTag(entry, 1, protowire.VarintType), 2)
	entry = protowire.AppendBytes(protowire.AppendTag(entry, 3, protowire.BytesType), ids)
	entry = protowire.AppendString(protowire.AppendTag(entry, 13, protowire.BytesType), "run")
	b := binary.LittleEndian.AppendUint32(nil, magicInventory)
	b = append(binary.LittleEndian.AppendUint32(b, uint32(len(entry))), entry...)
	if err := os.WriteFile(filepath.Join(dir, "inventory.img"), b, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestNamespacesThatCRIUStoodInAreTheTreesOwn(t *testing.T) {
	dir := t.TempDir()
	writeInventory(t, dir, 3, 4)
	if err := AddNamespaces(dir, Namespaces{Node: "here", IPC: []IPCSetting{{1, 250}, {1, 32000}}}); err != nil {
		t.Fatal(err)
	}
	if err := eachRecord(dir, "inventory.img", magicInventory, func(b []byte) error {
		entry, _ := parse(b)
		ids, _ := entry.message(3)
		for field, want := range map[protowire.Number]uint64{1: 11, 5: 1, 6: 2, 9: 5} {
			if got, _ := ids.one(field); got != want {
				t.Errorf("field %d of the ids is %d, not %d", field, got, want)
			}
		}
		ipc, _ := ids.one(idOfIPC)
		uts, _ := ids.one(idOfUTS)
		if ipc == 3 || uts == 4 || ipc == 0 || uts == 0 {
			t.Errorf("a restored tree would be in its restorer's namespaces: %d, %d", ipc, uts)
		}
		for run := range entry.strings(13) {
			if string(run) != "run" {
				t.Errorf("CRIU's run is %q", run)
			}
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	var sem []uint64
	if err := eachRecord(dir, "ipcns-var-3.img", magicIPC, func(b []byte) error {
		f, _ := parse(b)
		for v := range f.numbers(1) {
			sem = append(sem, v)
		}
		return nil
	}); err != nil || len(sem) != 2 || sem[1] != 32000 {
		t.Errorf("the IPC settings are %d, %v", sem, err)
	}
	if _, err := os.Stat(filepath.Join(dir, "utsns-4.img")); err != nil {
		t.Error(err)
	}
}

func TestAnInventoryWithoutNamespacesIsRefused(t *testing.T) {
	dir := t.TempDir()
	writeInventory(t, dir, 0, 4)
	if err := AddNamespaces(dir, Namespaces{}); !errors.Is(err, ErrBadImage) {
		t.Errorf("it says %v", err)
	}
}
