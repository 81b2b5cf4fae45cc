package safety

import "testing"

func TestRulesOfServices(t *testing.T) {
	a, both := []string{"a"}, []string{"a", "b"}
	for _, c := range []struct {
		what   string
		err    error
		broken bool
	}{
		{"no host can start it", OnlyOwnerStarts(nil, "a", nil), false},
		{"the owner can", OnlyOwnerStarts(a, "a", nil), false},
		{"another host can", OnlyOwnerStarts(a, "b", nil), true},
		{"another host can too", OnlyOwnerStarts(both, "b", nil), true},
		{"that host was wrongly declared off", OnlyOwnerStarts(both, "b", a), false},
		{"the end of a disarmed owner is a proof", EndStands(nil, "a"), false},
		{"the end of an armed owner is one", EndStands(a, "a"), true},
		{"it starts on the newest files", StartsOnNewest("a", 3, 3), false},
		{"it starts on older ones", StartsOnNewest("a", 2, 3), true},
		{"it starts on files that a verdict has given up", StartsOnNewest("a", 4, 3), true},
		{"it serves", Serves(Service{"a", true, true, true, true}), false},
		{"it does not run", Serves(Service{"a", false, true, true, true}), true},
		{"its tree is not followed", Serves(Service{"a", true, false, true, true}), true},
		{"the record does not know", Serves(Service{"a", true, true, false, true}), true},
		{"nothing would restart it", Serves(Service{"a", true, true, true, false}), true},
	} {
		if (c.err != nil) != c.broken {
			t.Errorf("%s: %v", c.what, c.err)
		}
	}
}
