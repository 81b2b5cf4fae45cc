package pids

import (
	"os"
	"testing"
)

func TestTheCounterSkipsOnlyPidsThatItIsCloseTo(t *testing.T) {
	for last, want := range map[int]int{500: 500, 4990: 10000, 8001: 10000, 15000: 15000, 31000: 32767} {
		if got := (Host{last: last, end: 32768}).past([]int{8000, 5000, 32000}); got != want {
			t.Errorf("from %d it goes to %d, want %d", last, got, want)
		}
	}
}

func TestRoomIsInTheWidestGap(t *testing.T) {
	h := Host{used: map[int]string{1: "a", 1000: "b", 31000: "c", 90000: "d"}, end: 1 << 22}
	if got := h.Roomy(); got != 16000 {
		t.Errorf("there is room at %d", got)
	}
}

func TestPidsInUseAndAboveTheLimitAreTaken(t *testing.T) {
	h, err := Read()
	if taken := h.Taken([]int{os.Getpid(), h.end, 0}); err != nil || len(taken) != 2 {
		t.Errorf("taken are %v: %v", taken, err)
	}
}
