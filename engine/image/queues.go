package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

const (
	magicQueues = 0x56264026
	queuesImage = "sk-queues.img"
)

// Queues returns the packets that wait to be read in the unix sockets of a dump, by their inodes. It leaves out
// descriptors that they carry.
func Queues(dir string) (map[uint32][][]byte, error) {
	byID, err := Packets(dir)
	if err != nil || len(byID) == 0 {
		return map[uint32][][]byte{}, err
	}
	files, err := ReadRepairs(dir)
	all := map[uint32][][]byte{}
	for _, s := range files.Sockets {
		for _, p := range byID[s.ID] {
			all[uint32(s.Inode)] = append(all[uint32(s.Inode)], p.Data)
		}
	}
	return all, err
}

// Packets returns what waits to be read in the unix sockets of a dump, by their ids.
func Packets(dir string) (map[uint64][]Packet, error) {
	content, err := os.ReadFile(filepath.Join(dir, queuesImage))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(content) == 0 {
		return map[uint64][]Packet{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("read image: %w", err)
	}
	return packetsIn(content)
}

func packetsIn(content []byte) (map[uint64][]Packet, error) {
	all := map[uint64][]Packet{}
	err := eachPacket(content, func(receiver uint64, p Packet, _ []byte) {
		all[receiver] = append(all[receiver], p)
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// eachPacket parses an image in which each sk_packet_entry (images/sk-packet.proto) is followed by its data.
func eachPacket(rest []byte, visit func(receiver uint64, p Packet, entry []byte)) error {
	torn := false
	take := func(n uint64) (b []byte) {
		if torn = torn || n > uint64(len(rest)); torn {
			return make([]byte, 4)
		}
		b, rest = rest[:n], rest[n:]
		return b
	}
	number := func() uint64 { return uint64(binary.LittleEndian.Uint32(take(4))) }
	if number() != magicCommon || number() != magicQueues {
		return bad(queuesImage, "its magic number is not that of a CRIU 4.2 image of that name")
	}
	const control, rights = 4, 2
	for len(rest) > 0 {
		entry := take(number())
		f, ok := parse(entry)
		data := take(f.number(2))
		if !ok || torn {
			return bad(queuesImage, "it is torn")
		}
		visit(f.number(1), Packet{data, slices.Collect(f.inner(control).numbers(rights))}, entry)
	}
	return nil
}
