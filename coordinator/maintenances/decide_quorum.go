package maintenances

import (
	"fmt"
	"slices"
)

// Quorum is the coordinators that have a vote.
type Quorum []Voter

// Voter is a coordinator with a vote.
type Voter struct {
	Name  string
	Up    bool     // it answers, has the log, and no maintenance is taking its machine down
	Hosts []string // whose workers run on its machine
}

// Without returns why these hosts must not go down together. It returns "" if they run no voter or a majority remains.
func (q Quorum) Without(hosts ...string) (why string) {
	left, lost := 0, ""
	for _, v := range q {
		if i := slices.IndexFunc(v.Hosts, func(h string) bool { return slices.Contains(hosts, h) }); i >= 0 {
			lost = fmt.Sprintf("coordinator %s runs on %s", v.Name, v.Hosts[i])
		} else if v.Up {
			left++
		}
	}
	if lost == "" || left > len(q)/2 {
		return ""
	}
	return fmt.Sprintf("%s, and %d of %d coordinators would be left, which is no majority", lost, left, len(q))
}

// AllUp returns the quorum as it is when nothing is down.
func (q Quorum) AllUp() Quorum {
	q = slices.Clone(q)
	for i := range q {
		q[i].Up = true
	}
	return q
}
