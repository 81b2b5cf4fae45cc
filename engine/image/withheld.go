package image

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
)

// Packet is a message that waits in a unix socket.
type Packet struct {
	Data  []byte
	Files []uint64 // the ids of the open files that it carries
}

// WithholdQueues takes the queues that carry descriptors out of the images, until ReturnOriginals, and returns them by the id
// of the socket that has sent them. inFlight is the result of InFlight. A queue stays if it cannot be sent again from
// outside the tree: its connection is shut down, or no process has its sender or one of its files open. So does one
// with an empty packet, to which Go's sendmsg may add a byte.
func (r Repairs) WithholdQueues(dir string, inFlight map[uint64]int) (map[uint64][]Packet, error) {
	withheld := map[uint64][]Packet{}
	if len(inFlight) == 0 {
		return withheld, nil
	}
	open, err1 := Descriptors(dir)
	whole, err2 := os.ReadFile(filepath.Join(dir, queuesImage))
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	isClosed := func(id uint64) bool { return open[id].Pid == 0 }
	senders := map[uint64]uint64{} // by receiver
	for _, s := range r.Sockets {
		if inFlight[s.ID] == 0 || s.ShutDown {
			continue
		}
		i := slices.IndexFunc(r.Sockets, func(peer Socket) bool { return peer.Inode == s.Peer && peer.Peer == s.Inode })
		if i >= 0 && !r.Sockets[i].ShutDown && !isClosed(r.Sockets[i].ID) {
			senders[s.ID] = r.Sockets[i].ID
		}
	}
	err := eachPacket(whole, func(receiver uint64, p Packet, _ []byte) {
		if len(p.Data) == 0 || slices.ContainsFunc(p.Files, isClosed) {
			delete(senders, receiver)
		}
	})
	if err != nil || len(senders) == 0 {
		return withheld, err
	}
	rest := imageHead(magicQueues)
	_ = eachPacket(whole, func(receiver uint64, p Packet, entry []byte) { // it has just been parsed
		if sender, is := senders[receiver]; is {
			withheld[sender] = append(withheld[sender], p)
		} else {
			rest = append(withRecord(rest, entry), p.Data...)
		}
	})
	if err := keepOriginal(dir, queuesImage); err != nil {
		return nil, err
	}
	return withheld, replace(filepath.Join(dir, queuesImage), rest)
}
