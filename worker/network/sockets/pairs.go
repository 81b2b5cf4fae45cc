package sockets

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"drover/engine/sockopt"
	"drover/internal/errs"
)

// endsImage lists a tree's ends among its images, if it has any. maxRead bounds what is read of it, in bytes.
const (
	endsImage = "drover-pairs.img"
	maxRead   = 256 << 20
)

// PairEnd is one tree's end of a connection with another tree.
type PairEnd struct {
	Inode uint32 `json:"inode"`
	Peer  uint32 `json:"peer"`
	Kind  int    `json:"kind"`           // SOCK_STREAM or SOCK_SEQPACKET
	Name  []byte `json:"name,omitempty"` // see socktab.UnixName
	// Accepted says that the name is that of a listener.
	Accepted    bool         `json:"accepted,omitempty"`
	PeerUser    sockopt.User `json:"peer_user"`
	NonBlocking bool         `json:"non_blocking,omitempty"`
	Shutdown    uint8        `json:"shutdown,omitempty"` // see socktab.Unix
	Options     []pairOption `json:"options,omitempty"`
}

// WritePairs adds a tree's ends to its images.
func WritePairs(images string, ends []PairEnd) error {
	if len(ends) == 0 {
		return nil
	}
	text, err := json.Marshal(ends)
	if err == nil {
		err = os.WriteFile(filepath.Join(images, endsImage), text, 0o600)
	}
	return errs.WrapAs(errs.Failed, err, "write %s", endsImage)
}

// readPairs returns the ends in a tree's images.
func readPairs(images string) (ends []PairEnd, err error) {
	f, err := os.Open(filepath.Join(images, endsImage))
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxRead)).Decode(&ends)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Invalid, "read %s: %w", endsImage, err).WithNext("migrate again")
	}
	return ends, nil
}
