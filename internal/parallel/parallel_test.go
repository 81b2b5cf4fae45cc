package parallel

import (
	"fmt"
	"slices"
	"testing"
)

func TestResultsAndErrorsAreInTheOrderOfTheElements(t *testing.T) {
	for _, n := range []int{0, 1, 2, 1000} {
		all := make([]int, n)
		for i := range all {
			all[i] = i
		}
		if got, err := Map(all, func(v int) (int, error) { return v, nil }); err != nil || !slices.Equal(got, all) {
			t.Errorf("of %d: %v, %v", n, got, err)
		}
		err := Each(all, func(v int) error {
			if v%7 == 3 {
				return fmt.Errorf("%d", v)
			}
			return nil
		})
		if want := map[bool]string{true: "3", false: "<nil>"}[n > 3]; fmt.Sprint(err) != want {
			t.Errorf("of %d: %v, want %s", n, err, want)
		}
	}
}
