package image

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestArgumentsEnvironmentAndForkAdviceAreNeededAtOnce(t *testing.T) {
	numbers := func(to []byte, values map[protowire.Number]uint64) []byte {
		for num, v := range values {
			to = protowire.AppendVarint(protowire.AppendTag(to, num, protowire.VarintType), v)
		}
		return to
	}
	mm := numbers(nil, map[protowire.Number]uint64{8: 0x7ff0, 9: 0x8010, 10: 0x8010, 11: 0xa000})
	for _, vma := range []map[protowire.Number]uint64{{1: 0x1000, 2: 0x3000, 9: 1 << unix.MADV_WIPEONFORK}, {1: 0x5000, 2: 0xb000}} {
		mm = protowire.AppendBytes(protowire.AppendTag(mm, 14, protowire.BytesType), numbers(nil, vma))
	}
	var file []byte
	for _, word := range []uint32{magicCommon, magicMM, uint32(len(mm))} {
		file = binary.LittleEndian.AppendUint32(file, word)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "mm-7.img"), append(file, mm...), 0o600); err != nil {
		t.Fatal(err)
	}

	advised := Range{0x1000, 0x3000}
	if got, err := NeededAtOnce(dir, 7); err != nil || !slices.Equal(got, []Range{{0x7000, 0x9000}, {0x8000, 0xa000}, advised}) {
		t.Errorf("needed at once: %x, %v", got, err)
	}
}
