package property

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestAPropertyGetsTheSameInputsAgain(t *testing.T) {
	var runs [2][]int
	for i := range runs {
		Check(t, func(r *rapid.T) { runs[i] = append(runs[i], rapid.Int().Draw(r, "n")) })
	}
	if len(runs[0]) == 0 || !slices.Equal(runs[0], runs[1]) {
		t.Errorf("one run draws %v, the next %v", runs[0], runs[1])
	}
}
