package safety

import (
	"testing"
	"time"
)

func TestRulesAboutWherePointsAre(t *testing.T) {
	old := Point{Host: "a", Made: 1, Whole: true, Lives: true, Epoch: 1, Order: 1, Age: time.Minute}
	sibling, next := old, Point{Host: "b", Made: 3, Whole: true, Epoch: 2, Order: 2}
	sibling.Host, sibling.Made, sibling.Lives = "c", 2, false
	for what, c := range map[string]struct {
		err    error
		broken bool
	}{
		"an older point is taken while the newer one's host is silent": {NoNewerUnheard(old, []Point{old, next}, false), true},
		"a person names it":                     {NoNewerUnheard(old, []Point{old, next}, true), false},
		"the newer one was under way":           {NoNewerUnheard(old, []Point{old, sibling}, false), false},
		"a host is recorded":                    {Recorded([]string{"a"}, "a"), false},
		"a host is not":                         {Recorded([]string{"a"}, "b"), true},
		"points go without an order":            {DroppedOnOrder("a", false), true},
		"the last of an epoch goes at once":     {LastOutlives([]Point{old, next}, []Point{next}, time.Hour), true},
		"it goes in its time":                   {LastOutlives([]Point{old, next}, []Point{next}, time.Second), false},
		"it goes though no later epoch has one": {LastOutlives([]Point{old}, nil, time.Second), true},
		"one before the last goes":              {LastOutlives([]Point{old, sibling}, []Point{sibling}, time.Hour), false},
		"an earlier off-site point goes":        {OffsiteRemovesOwn([]Point{old, next}, []Point{next}, next), false},
		"a later one goes":                      {OffsiteRemovesOwn([]Point{old, next}, []Point{old}, old), true},
		"one of another cluster goes":           {OffsiteRemovesOwn([]Point{{Branch: 1}, next}, []Point{next}, next), true},
	} {
		if (c.err != nil) != c.broken {
			t.Errorf("%s: %v", what, c.err)
		}
	}
}
