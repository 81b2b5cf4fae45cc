package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	magicQueues = 0x56264026
	queuesImage = "sk-queues.img"
)

// Queues returns the packets that wait to be read in the unix sockets of a dump, by their inodes. It leaves out
// descriptors that they carry.
func Queues(dir string) (map[uint32][][]byte, error) {
	rest, err := os.ReadFile(filepath.Join(dir, queuesImage))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(rest) == 0 {
		return map[uint32][][]byte{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("read image: %w", err)
	}
	byID, err := packetsIn(rest)
	if err != nil {
		return nil, err
	}
	files, err := ReadRepairs(dir)
	all := map[uint32][][]byte{}
	for _, s := range files.Sockets {
		if packets := byID[s.ID]; packets != nil {
			all[uint32(s.Inode)] = packets
		}
	}
	return all, err
}

// packetsIn parses an image in which each sk_packet_entry (images/sk-packet.proto) is followed by its data.
func packetsIn(rest []byte) (map[uint64][][]byte, error) {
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
		return nil, bad(queuesImage, "its magic number is not that of a CRIU 4.2 image of that name")
	}
	all := map[uint64][][]byte{}
	for len(rest) > 0 {
		f, ok := parse(take(number()))
		if data := take(f.number(2)); ok && !torn {
			all[f.number(1)] = append(all[f.number(1)], data)
			continue
		}
		return nil, bad(queuesImage, "it is torn")
	}
	return all, nil
}
