package workload

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAnEndNamesItsSignalAsLinuxDoes(t *testing.T) {
	for signal := 1; signal <= 64; signal++ {
		want := "signal " + cmp.Or(strings.TrimPrefix(unix.SignalName(unix.Signal(signal)), "SIG"), strconv.Itoa(signal))
		if got := OwnEnd(time.Time{}, 0, signal).Detail; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
