package local

import (
	"cmp"
	"fmt"
	"time"

	"drover/worker/files/inventory"
)

// A large item is summed by its names, sizes and times, which a change can leave as they were: a reproducible build gives
// all files one time. So a host remembers the latest ctime of each large item that has come or gone. If that has risen and
// the sum has not changed, the item counts as a new version all the same.

// stamp identifies a large item as it was on this host.
type stamp struct {
	Plain   string    `json:"plain"` // its sum by the inventory
	Touched time.Time `json:"touched"`
	Sum     string    `json:"sum"` // by which other hosts know that version
}

// sumOf is inventory.Inventory.Sum for an item with a history. The stamp is zero for a small item.
func (c *Controller) sumOf(item inventory.Item, h history) (string, inventory.Digests, stamp) {
	sum, digests := c.inventory.Sum(item)
	if digests != nil {
		return sum, digests, stamp{}
	}
	now := stamp{Plain: sum, Touched: item.Touched.UTC(), Sum: sum}
	switch was := h.Stamp; {
	case was.Plain != sum:
	case was.Touched.Equal(now.Touched):
		now.Sum = was.Sum
	default:
		now.Sum = fmt.Sprintf("%s+%x", sum, now.Touched.UnixNano())
	}
	return now.Sum, nil, now
}

// withStamp returns the history with a later stamp, unless that is zero.
func (h history) withStamp(s stamp) history {
	h.Stamp = cmp.Or(s, h.Stamp)
	return h
}
