package image

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func number(b []byte, num protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.VarintType), v)
}

func text(b []byte, num protowire.Number, v []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, num, protowire.BytesType), v)
}

func writeImage(t *testing.T, path string, magic uint32, records ...[]byte) {
	t.Helper()
	b := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magicCommon), magic)
	for _, r := range records {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(r))), r...)
	}
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

// aMount is a mnt_entry.
func aMount(id, parent, device uint64, key string) []byte {
	b := number(number(number(nil, 2, id), 3, device), 4, parent)
	if key != "" {
		b = text(b, 18, []byte(key))
	}
	return b
}

func TestMountsThatNothingUsesAreDropped(t *testing.T) {
	zigzag := protowire.EncodeZigZag
	all := [][]byte{
		aMount(10, 1, 1, ""), aMount(11, 10, 2, "host:/unused"), aMount(12, 10, 3, "host:/file"), aMount(13, 10, 4, "host:/socket"),
		aMount(14, 10, 5, "host:/watch"), aMount(15, 10, 6, "host:/mark"), aMount(16, 10, 7, "host:/above"), aMount(17, 16, 8, "volume"),
		aMount(18, 16, 9, "host:/above/unused"), aMount(19, 10, 10, "host:/elsewhere"),
	}
	files := [][]byte{
		text(nil, 3, number(nil, 7, zigzag(12))),
		text(nil, 16, number(nil, 17, zigzag(13))),
		text(nil, 13, text(nil, 5, text(nil, 7, number(nil, 5, 14)))),
		text(nil, 14, text(nil, 6, text(nil, 8, number(nil, 1, 15)))),
		text(nil, 3, number(nil, 7, zigzag(-1))),
	}
	used := []string{"host:/file", "host:/socket", "host:/watch", "host:/mark", "host:/above"}
	for _, c := range []struct {
		name   string
		nested [][]byte // of another mount namespace in the tree
		want   []string
	}{
		{"one namespace", nil, used},
		{"a bind mount in another", [][]byte{aMount(30, 1, 10, "")}, append(slices.Clone(used), "host:/elsewhere")},
	} {
		dir := t.TempDir()
		writeImage(t, filepath.Join(dir, "mountpoints-3.img"), magicMounts, all...)
		writeImage(t, filepath.Join(dir, filesImage), magicFiles, files...)
		if c.nested != nil {
			writeImage(t, filepath.Join(dir, "mountpoints-9.img"), magicMounts, c.nested...)
		}
		if err := DropMounts(dir, "host:"); err != nil {
			t.Fatal(err)
		}
		keys, err := MountKeys(dir, "")
		keys = slices.DeleteFunc(keys, func(k string) bool { return k == "" })
		if want := append(slices.Clone(c.want), "volume"); err != nil || strings.Join(keys, " ") != strings.Join(sortedAs(all, want), " ") {
			t.Errorf("%s: left are %v, want %v (%v)", c.name, keys, want, err)
		}
	}
}

// sortedAs puts keys in the order of the mounts that have them.
func sortedAs(all [][]byte, keys []string) (sorted []string) {
	for _, b := range all {
		f, _ := parse(b)
		for key := range f.strings(18) {
			if slices.Contains(keys, string(key)) {
				sorted = append(sorted, string(key))
			}
		}
	}
	return sorted
}
