// Package retention decides which restore points to keep.
package retention

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
)

// Rule keeps the newest point and every point that one of its parts keeps.
type Rule []Part

// Part keeps every point younger than For. If Count is set, it instead keeps the newest point in each of the last Count
// non-empty periods of length For.
type Part struct {
	Count int           `json:"count,omitempty"`
	For   time.Duration `json:"for_ns"`
}

// Limits on the number of parts in a rule, and on the Count of a part.
const (
	maxParts = 16
	maxCount = 1000
)

// Parse reads a rule as people write it: "1h,24x1h,7x1d" keeps all points of the last hour, one for each of 24 hours and one for each
// of 7 days. The sign may also be × or *.
func Parse(s string) (Rule, error) {
	var rule Rule
	for part := range strings.SplitSeq(s, ",") {
		part = strings.TrimSpace(part)
		if part == "" && s == "" {
			return nil, nil
		}
		p, ok := parsePart(part)
		if !ok {
			return nil, errs.New(errs.Invalid, "%q does not say which points to keep", part).
				WithNext("write 1h for all points of the last hour, 24x1h for one of each hour of a day")
		}
		rule = append(rule, p)
	}
	if len(rule) > maxParts {
		return nil, errs.New(errs.Invalid, "a rule has at most %d parts, not %d", maxParts, len(rule))
	}
	return rule, nil
}

func parsePart(s string) (p Part, ok bool) {
	if i := strings.IndexAny(s, "x×*"); i >= 0 {
		n, err := strconv.Atoi(strings.TrimSpace(s[:i]))
		if err != nil || n < 1 || n > maxCount {
			return p, false
		}
		p.Count = n
		s = strings.TrimLeft(s[i:], "x×* ")
	}
	var err error
	if days, isDays := strings.CutSuffix(s, "d"); isDays {
		var n int
		n, err = strconv.Atoi(days)
		p.For = time.Duration(min(n, 36500)) * 24 * time.Hour
	} else {
		p.For, err = time.ParseDuration(s)
	}
	return p, err == nil && p.For > 0
}

// String writes a rule as Parse reads it.
func (r Rule) String() string {
	parts := make([]string, len(r))
	for i, p := range r {
		length := p.For.String()
		switch {
		case p.For%(24*time.Hour) == 0:
			length = strconv.Itoa(int(p.For/(24*time.Hour))) + "d"
		case p.For%time.Hour == 0:
			length = strconv.Itoa(int(p.For/time.Hour)) + "h"
		case p.For%time.Minute == 0:
			length = strconv.Itoa(int(p.For/time.Minute)) + "m"
		}
		if parts[i] = length; p.Count > 0 {
			parts[i] = strconv.Itoa(p.Count) + "x" + length
		}
	}
	return strings.Join(parts, ",")
}

// Keeps returns the points to keep at time now, newest first.
func (r Rule) Keeps(points []time.Time, now time.Time) (kept []time.Time) {
	all := slices.Clone(points)
	slices.SortFunc(all, func(a, b time.Time) int { return cmp.Compare(b.UnixNano(), a.UnixNano()) })
	for i, at := range all {
		if i == 0 || slices.ContainsFunc(r, func(p Part) bool { return p.keeps(all, i, now) }) {
			kept = append(kept, at)
		}
	}
	return kept
}

// Wants reports whether a new point will be worth keeping once it is no longer the newest, for example because its
// period has no point yet.
func (r Rule) Wants(kept []time.Time, at time.Time) bool {
	return slices.ContainsFunc(r, func(p Part) bool {
		return p.Count == 0 || !slices.ContainsFunc(kept, func(k time.Time) bool { return p.period(k) == p.period(at) })
	})
}

// period numbers the periods of a part's length.
func (p Part) period(at time.Time) int64 { return at.UnixNano() / int64(p.For) }

// keeps reports whether the part keeps all[i]. all is sorted newest first.
func (p Part) keeps(all []time.Time, i int, now time.Time) bool {
	if p.Count == 0 {
		return now.Sub(all[i]) < p.For
	}
	if i > 0 && p.period(all[i-1]) == p.period(all[i]) {
		return false // a newer one stands for this period
	}
	n := 0
	for j := range i {
		if j == 0 || p.period(all[j-1]) != p.period(all[j]) {
			n++
		}
	}
	return n < p.Count
}

// SameTree reports whether two restore points come from the same tree, with no restart between them. taken is the time
// of the earlier point. started and later are the start times of the trees in the earlier and in the later point. Older
// releases leave the start times zero.
func SameTree(taken, started, later time.Time) bool {
	if started.IsZero() || later.IsZero() {
		return !later.After(taken)
	}
	return started.Equal(later)
}

// Grace returns the minimum time for which the last point of a tree or an epoch is kept, once a later tree or epoch has
// a point. moved says that the tree has only moved since, so that the later point has all the state of the earlier one.
func Grace(moved bool) time.Duration {
	if moved {
		return 10 * time.Minute
	}
	return 24 * time.Hour
}

// Covers reports whether r keeps at least what other keeps.
func (r Rule) Covers(other Rule) bool {
	return !slices.ContainsFunc(other, func(q Part) bool {
		return !slices.ContainsFunc(r, func(p Part) bool {
			if p.Count == 0 { // p keeps every point younger than p.For
				return p.For/time.Duration(max(q.Count, 1)) >= q.For
			}
			return q.Count > 0 && p.For == q.For && p.Count >= q.Count
		})
	})
}
