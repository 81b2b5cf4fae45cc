// Package testwait lets unit tests wait for a condition instead of a duration. It also works in a synctest bubble. Start
// with Until.
package testwait

import (
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"drover/internal/wait"
)

// Limit is the limit for whatever must happen. It only detects a hang, so a busy machine does not reach it.
const Limit = 2 * time.Minute

// Holds asks every millisecond until the condition is true. It returns false if that is still not so after Limit.
func Holds(condition func() bool) bool {
	for end := time.Now().Add(Limit); !condition(); wait.For(time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// Until waits for a condition, which what describes. After Limit it fails the test and prints all goroutines.
func Until(tb testing.TB, what string, condition func() bool) {
	tb.Helper()
	if !Holds(condition) {
		tb.Fatalf("not within %s: %s\n%s", Limit, what, Goroutines())
	}
}

// Goroutines returns the stacks of this process. Equal ones are counted.
func Goroutines() string {
	var b strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&b, 1) // a Builder never fails
	return b.String()
}
