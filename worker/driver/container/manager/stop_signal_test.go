package manager

import (
	"encoding/json"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAStopSignalIsReadAsEachManagerWritesIt(t *testing.T) {
	for text, want := range map[string]unix.Signal{
		`""`: unix.SIGTERM, `null`: unix.SIGTERM, `2`: unix.SIGINT, `"3"`: unix.SIGQUIT, `"SIGINT"`: unix.SIGINT, `"winch"`: unix.SIGWINCH,
		`"SIGRTMIN+3"`: 37, `"RTMAX-1"`: 63,
	} {
		var s StopSignal
		if err := json.Unmarshal([]byte(text), &s); err != nil || s.Signal() != want {
			t.Errorf("%s is signal %d: %v", text, s.Signal(), err)
		}
	}
}
