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
	byID, err := readQueues(dir)
	if err != nil || len(byID) == 0 {
		return map[uint32][][]byte{}, err
	}
	files, err := ReadRepairs(dir)
	all := map[uint32][][]byte{}
	for _, s := range files.Sockets {
		if packets := byID[s.ID].packets; packets != nil {
			all[uint32(s.Inode)] = packets
		}
	}
	return all, err
}

// queue is what waits to be read in a socket.
type queue struct {
	packets     [][]byte
	descriptors int // how many the packets carry
}

// readQueues returns the queues by the ids of their sockets.
func readQueues(dir string) (map[uint64]queue, error) {
	content, err := os.ReadFile(filepath.Join(dir, queuesImage))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(content) == 0 {
		return map[uint64]queue{}, nil
	} else if err != nil {
		return nil, fmt.Errorf("read image: %w", err)
	}
	return packetsIn(content)
}

// packetsIn parses an image in which each sk_packet_entry (images/sk-packet.proto) is followed by its data.
func packetsIn(rest []byte) (map[uint64]queue, error) {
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
	const control, rights = 4, 2
	all := map[uint64]queue{}
	for len(rest) > 0 {
		f, ok := parse(take(number()))
		if data := take(f.number(2)); ok && !torn {
			q := all[f.number(1)]
			all[f.number(1)] = queue{append(q.packets, data), q.descriptors + len(slices.Collect(f.inner(control).numbers(rights)))}
			continue
		}
		return nil, bad(queuesImage, "it is torn")
	}
	return all, nil
}
