package service

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/model/reason"
)

func TestEveryServiceWithAnOldKeeperIsNamedInFewProblems(t *testing.T) {
	for _, count := range []int{0, 1, maxProblems, maxProblems + 1, 100} {
		var names []string
		for i := range count {
			names = append(names, fmt.Sprintf("s%03d", i))
		}
		problems := ageProblems(names)
		if len(problems) > maxProblems {
			t.Errorf("%d services make %d problems", count, len(problems))
		}
		var advice strings.Builder
		for _, p := range problems {
			if p.Code != reason.KeeperTooOld {
				t.Errorf("the code is %s", p.Code)
			}
			advice.WriteString(p.Command)
		}
		for _, name := range names {
			if strings.Count(advice.String(), "drover restart "+name) != 1 {
				t.Errorf("of %d services, %s is not advised once: %s", count, name, advice.String())
			}
		}
	}
}
