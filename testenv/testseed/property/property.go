// Package property runs rapid's property tests from the seed of testenv/testseed.
package property

import (
	"flag"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"drover/testenv/testseed"
)

var seeded sync.Once

// Check is rapid.Check with the seed of this run, unless -rapid.seed or RAPID_SEED gives another.
func Check(t *testing.T, holds func(*rapid.T)) {
	t.Helper()
	seed := testseed.Seed(t)
	seeded.Do(func() {
		if own := flag.Lookup("rapid.seed").Value; own.String() == "0" {
			// rapid counts up from its seed, so neighbouring runs need distant ones. 0 would ask for a random one.
			_ = own.Set(strconv.FormatUint(seed<<24|1, 10)) // it is a number
		}
	})
	rapid.Check(t, holds)
}
