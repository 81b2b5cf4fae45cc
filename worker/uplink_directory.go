package worker

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"sync"
)

// Directory has the coordinators' addresses: the configured ones, and those that the leader has named. It is safe for
// concurrent use.
//
// A configured address may be the only way to a coordinator that advertises another, as behind NAT. So the leader's
// first list only adds spare addresses. Later lists show what has changed, and the usual addresses follow that.
type Directory struct {
	host       string
	configured []string

	mu                 sync.Mutex
	told, usual, spare []string
}

// newDirectory returns a directory of the configured addresses, in an order derived from host.
func newDirectory(host string, configured []string) *Directory {
	d := &Directory{host: host, configured: configured}
	d.usual = d.ranked(configured)
	return d
}

// Learn takes the leader's list. It reports whether that is new, and has an address that is not configured.
func (d *Directory) Learn(told []string) (unlisted bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(told) == 0 || slices.Equal(told, d.told) {
		return false
	}
	if d.told != nil {
		d.usual = d.ranked(append(without(d.usual, without(d.told, told)), without(told, d.told)...))
	}
	if len(d.usual) == 0 {
		d.usual = d.ranked(told)
	}
	d.told = told
	d.spare = without(slices.Concat(d.ranked(told), without(d.configured, told)), d.usual)
	return len(without(told, d.configured)) > 0
}

// Usual returns the addresses that are expected to work, the preferred one first.
func (d *Directory) Usual() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.usual
}

// inTurn returns all addresses in the order in which to try them: last, the others of its kind, then the rest.
func (d *Directory) inTurn(last string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	first := d.usual
	then := d.spare
	if slices.Contains(d.spare, last) && slices.Contains(d.told, last) {
		first, then = then, first
	}
	i := max(slices.Index(first, last), 0)
	return slices.Concat(first[i:], first[:i], then)
}

func (d *Directory) ranked(addresses []string) []string {
	rank := func(address string) []byte {
		sum := sha256.Sum256([]byte(d.host + " " + address))
		return sum[:]
	}
	return slices.Compact(slices.SortedFunc(slices.Values(addresses), func(a, b string) int {
		return bytes.Compare(rank(a), rank(b))
	}))
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(a string) bool { return slices.Contains(some, a) })
}
