package safety

import (
	"fmt"
	"slices"
	"time"
)

// NoNewerUnheard checks that a recovery did not pass over a newer restore point on a host that does not answer, unless
// a person named the point. A newer point of the same epoch and order is allowed, because it may have been on its way
// to the other hosts.
func NoNewerUnheard(from Point, all []Point, named bool) error {
	for _, p := range all {
		if !named && p.Whole && !p.Lives && p.Made > from.Made && (p.Epoch != from.Epoch || p.Order != from.Order) {
			return fmt.Errorf("it is recovered from point %d on %s, while %s has point %d and does not answer", from.Made, from.Host, p.Host, p.Made)
		}
	}
	return nil
}

// Recorded checks that restore points are sent only to a host that the record lists. hosts is the record's list, and to
// is the receiver.
func Recorded(hosts []string, to string) error {
	if !slices.Contains(hosts, to) {
		return fmt.Errorf("%s is to get restore points, and the record does not say so", to)
	}
	return nil
}

// DroppedOnOrder checks that restore points are dropped only if the record has an order for that.
func DroppedOnOrder(host string, ordered bool) error {
	if !ordered {
		return fmt.Errorf("%s is told to drop its restore points, and the record has no such order", host)
	}
	return nil
}

// LastOutlives checks that the last restore point of each epoch stays for some time after a later epoch's first. before
// and now list the points before and after one action of drover.
func LastOutlives(before, now []Point, grace time.Duration) error {
	for _, p := range before {
		stays := slices.ContainsFunc(now, func(q Point) bool { return q.Epoch == p.Epoch && q.Made >= p.Made })
		due := slices.ContainsFunc(before, func(q Point) bool { return q.Epoch > p.Epoch }) && p.Age >= grace
		if p.Whole && !stays && !due {
			return fmt.Errorf("point %d on %s was the last of epoch %d, and is removed after %s", p.Made, p.Host, p.Epoch, p.Age)
		}
	}
	return nil
}

// OffsiteRemovesOwn checks that a host that has copied a point off-site removes only earlier points of the same branch.
// before and now list the points at the target.
func OffsiteRemovesOwn(before, now []Point, copied Point) error {
	for _, p := range before {
		if !slices.Contains(now, p) && (p.Branch != copied.Branch || p.Made >= copied.Made) {
			return fmt.Errorf("off-site point %d of branch %d is removed for point %d of branch %d", p.Made, p.Branch, copied.Made, copied.Branch)
		}
	}
	return nil
}
