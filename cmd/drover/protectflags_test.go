package main

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/retention"
)

func TestASetInheritsWhatEachOfItsMembersHad(t *testing.T) {
	hour, week := retention.Part{For: time.Hour}, retention.Part{Count: 7, For: 24 * time.Hour}
	db := api.Protection{Every: time.Second, Copies: 2, Lease: time.Minute, Keep: retention.Rule{hour}, To: []string{"beta", "gamma"}}
	both := db
	both.Keep = retention.Rule{week, hour}
	for what, c := range map[string]struct {
		own  *api.Protection
		want api.Protection
	}{
		"one that was not protected": {nil, db},
		"one with a rule of its own": {&api.Protection{Every: time.Minute, Copies: 1, Keep: retention.Rule{week}}, both},
	} {
		p := api.Protection{Every: time.Minute, Copies: 1, With: []string{"db"}}
		inherit(&p, merged(c.own, db), func(flag string) bool { return flag == "with" })
		if c.want.With = []string{"db"}; !p.Same(c.want) {
			t.Errorf("%s gets %+v, want %+v", what, p, c.want)
		}
	}
}
