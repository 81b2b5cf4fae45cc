package testseed

import (
	"fmt"
	"slices"
	"testing"
)

var cases = []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10}

func TestConsecutiveSeedsReachEveryCase(t *testing.T) {
	for first := range 30 {
		var reached []int
		for seed := first; seed < first+4; seed++ {
			t.Setenv(SeedEnv, fmt.Sprint(seed))
			reached = append(reached, Next(t, cases, 3)...)
		}
		if slices.Sort(reached); !slices.Equal(slices.Compact(reached), cases) {
			t.Errorf("four seeds from %d reach only %v", first, reached)
		}
	}
}

func TestEachCaseIsInOnePart(t *testing.T) {
	var reached []int
	for number := 1; number <= 4; number++ {
		t.Setenv(PartEnv, fmt.Sprintf("%d/4", number))
		reached = append(reached, Part(t, cases)...)
	}
	if slices.Sort(reached); !slices.Equal(reached, cases) {
		t.Errorf("the parts have %v", reached)
	}
}

func TestTheSeedAloneDecidesWhatIsDrawn(t *testing.T) {
	draw := func(seed string) uint64 {
		t.Setenv(SeedEnv, seed)
		return Rand(t).Uint64()
	}
	if first, again, other := draw("7"), draw("7"), draw("8"); first != again || first == other {
		t.Errorf("seed 7 draws %d and %d, seed 8 draws %d", first, again, other)
	}
}
