package fakehost

import (
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/engine"
	"drover/engine/image"
)

// describeShared writes the images in which CRIU says what memory processes share.
func describeShared(dir string, memory map[image.Space]map[uint64][]byte) error {
	head := func(magic uint32) []byte {
		return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, 0x54564319), magic)
	}
	out := head(0x48453499)
	for s, pages := range memory {
		if s.Kind != image.Shmem {
			continue
		}
		b := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), "/dev/zero")
		size := slices.Max(append(slices.Collect(maps.Keys(pages)), 0)) + image.PageSize
		for _, f := range []struct {
			number protowire.Number
			value  uint64
		}{{2, 0}, {3, 0}, {4, size}, {5, s.ID}, {6, unix.F_SEAL_SEAL}, {7, s.ID}, {9, 0o777}} {
			b = protowire.AppendVarint(protowire.AppendTag(b, f.number, protowire.VarintType), f.value)
		}
		out = append(binary.LittleEndian.AppendUint32(out, uint32(len(b))), b...)
	}
	if err := os.WriteFile(filepath.Join(dir, "memfd.img"), out, 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "files.img"), head(0x56303138), 0o600)
}

// takeShared adds the memory that a restore takes from descriptors.
func (p *place) takeShared(req engine.RestoreRequest, memory map[image.Space]map[uint64][]byte) error {
	all, err := image.ReadMemfds(inDir(req.Images))
	if err != nil {
		return err
	}
	for _, one := range all {
		f := req.Inherit[image.MemfdKey(one.Name)]
		if f == nil {
			continue
		}
		if err := p.step("take-shared"); err != nil {
			return err
		}
		pages := map[uint64][]byte{}
		for at := int64(0); at < one.Size; at += image.PageSize {
			page := make([]byte, image.PageSize)
			if _, err := f.ReadAt(page, at); err != nil {
				return err
			}
			pages[uint64(at)] = page
		}
		memory[image.Space{Kind: image.Shmem, ID: one.ID}] = pages
	}
	return nil
}
