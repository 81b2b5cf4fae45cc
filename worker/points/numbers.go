package points

import (
	"errors"
	"io/fs"
	"os"
	"strconv"
	"sync"

	"drover/internal/durable"
)

// numbersAtOnce is how many numbers are reserved by one write.
const numbersAtOnce = 1 << 20

// Numbers gives rising numbers to the points that a host takes. One host owns a workload for a whole epoch, so they
// order its points without a clock. A file has a number above all that were given, for the next worker to begin with.
type Numbers struct {
	Path string // "" for no file

	mu             sync.Mutex
	last, reserved uint64
}

// next returns a number above all earlier ones, and above stored, the highest that a storing host has. The number is
// usable even with an error: a full disk must not stop the points, and the next worker learns from the storing hosts.
func (n *Numbers) next(stored uint64) (_ uint64, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last == 0 && n.Path != "" {
		var b []byte
		if b, err = os.ReadFile(n.Path); err == nil {
			n.last, err = strconv.ParseUint(string(b), 10, 63)
		} else if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		if err != nil {
			n.last = 0
		}
	}
	if n.last = max(n.last, stored) + 1; n.last <= n.reserved || n.Path == "" {
		return n.last, err
	}
	upTo := n.last + numbersAtOnce
	if failed := durable.Replace(n.Path, strconv.AppendUint(nil, upTo, 10)); failed != nil {
		return n.last, failed
	}
	n.reserved = upTo
	return n.last, err
}
