package retention

import (
	"slices"
	"testing"
	"time"
)

func TestRulesAreReadAsPeopleWriteThem(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "1h": "1h", "1h,24x1h,7x1d": "1h,24x1h,7x1d", "1h, 24×60m , 7*1d": "1h,24x1h,7x1d", "90s": "1m30s", "3 x 1d": "3x1d",
	} {
		rule, err := Parse(in)
		if err != nil || rule.String() != want {
			t.Errorf("%q is read as %q, %v; want %q", in, rule, err, want)
		}
	}
	for _, in := range []string{"x", "0x1h", "-1x1h", "1h,", "5", "1001x1s", "1hour", "-1h", "1h,,1h", "99999999999999999999d"} {
		if rule, err := Parse(in); err == nil {
			t.Errorf("%q is read as %q", in, rule)
		}
	}
}

func TestWhichPointsAreKept(t *testing.T) {
	now := time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)
	var points []time.Time
	for at := now.Add(-72 * time.Hour); at.Before(now); at = at.Add(10 * time.Minute) {
		points = append(points, at)
	}
	newest := points[len(points)-1]
	for _, c := range []struct {
		rule string
		want []time.Duration // before now
	}{
		{"", []time.Duration{10 * time.Minute}},
		{"30m", []time.Duration{10 * time.Minute, 20 * time.Minute}},
		{"3x1h", []time.Duration{10 * time.Minute, 70 * time.Minute, 130 * time.Minute}},
		{"20m,2x1d", []time.Duration{10 * time.Minute, 12*time.Hour + 10*time.Minute}},
	} {
		rule, err := Parse(c.rule)
		if err != nil {
			t.Fatal(err)
		}
		var want []time.Time
		for _, d := range c.want {
			want = append(want, now.Add(-d))
		}
		if got := rule.Keeps(points, now); !slices.Equal(got, want) {
			t.Errorf("%q keeps %v, want %v", c.rule, got, want)
		}
	}
	if got := (Rule{}).Keeps(points, now.Add(1000*time.Hour)); !slices.Equal(got, []time.Time{newest}) {
		t.Errorf("after a long time %v is kept, want the newest, %s", got, newest)
	}
	if got := (Rule{{For: time.Hour}}).Keeps(nil, now); got != nil {
		t.Errorf("of no points %v are kept", got)
	}
}

func TestWhichRuleKeepsAllThatAnotherDoes(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"", ""}: true, {"1h", ""}: true, {"", "1h"}: false, {"2h", "1h"}: true, {"1h", "2h"}: false, {"7x1d", "1h"}: false,
		{"48x1h", "24x1h"}: true, {"12x1h", "24x1h"}: false, {"7x1d", "24x1h"}: false, {"7d", "24x1h"}: true, {"1h,7x1d", "7x1d,1h"}: true,
	} {
		r, _ := Parse(pair[0])
		other, _ := Parse(pair[1])
		if r.Covers(other) != want {
			t.Errorf("%q covers %q: %t", pair[0], pair[1], !want)
		}
	}
}
