// Package testseed gives tests their chance from one number, so that a run can be repeated. It also lets a test with
// many cases run a part of them.
package testseed

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

const (
	// SeedEnv names the variable that holds the seed. Without it the seed is 1.
	SeedEnv = "DROVER_SEED"
	// PartEnv names the variable that chooses a part of a test's cases: "2/5" is the second of five parts.
	PartEnv = "DROVER_PART"
)

// Seed returns the seed of this run, and logs it.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := uint64(1)
	if text := os.Getenv(SeedEnv); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 63); err != nil {
			tb.Fatalf("%s must be a number: %v", SeedEnv, err)
		}
	}
	tb.Logf("%s=%d", SeedEnv, seed)
	return seed
}

// Rand returns a generator that depends only on the seed and on the test's name. It is not safe for concurrent use.
func Rand(tb testing.TB) *rand.Rand {
	tb.Helper()
	name := fnv.New64a()
	name.Write([]byte(tb.Name()))
	return rand.New(rand.NewPCG(Seed(tb), name.Sum64()))
}

// Next returns n of the cases. Each seed goes on where the seed before it stopped, so consecutive seeds reach all cases.
// The order is mixed, because neighbouring cases are often alike.
func Next[T any](tb testing.TB, cases []T, n int) []T {
	tb.Helper()
	if n >= len(cases) {
		return cases
	}
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(cases))
	first := int(Seed(tb)%uint64(len(cases))) * n
	next := make([]T, n)
	for i := range next {
		next[i] = cases[order[(first+i)%len(cases)]]
	}
	return next
}

// Part returns the part of the cases that PartEnv chooses, or all of them. An empty part fails the test.
func Part[T any](tb testing.TB, cases []T) []T {
	tb.Helper()
	text := os.Getenv(PartEnv)
	if text == "" {
		return cases
	}
	var number, of int
	if _, err := fmt.Sscanf(text, "%d/%d", &number, &of); err != nil || number < 1 || number > min(of, len(cases)) {
		tb.Fatalf("%s=%s is no part of %d cases", PartEnv, text, len(cases))
	}
	var part []T
	for i := number - 1; i < len(cases); i += of {
		part = append(part, cases[i])
	}
	return part
}
