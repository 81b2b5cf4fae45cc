package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAMeterAveragesOverSecondsAndForgetsAnEndedTree(t *testing.T) {
	var m Meter
	groups, begin := []Group{Group(t.TempDir()), Group(t.TempDir()), "/gone"}, time.Now()
	for _, step := range []struct{ tree, second, usedEach, want int }{
		{0, 0, 100, 0}, {0, 1, 101, 0}, {0, 10, 106, 120}, {0, 11, 106, 120}, {0, 20, 106, 0}, {1, 30, 500, 0}, {1, 40, 501, 20},
	} {
		for _, g := range groups[:2] {
			if err := os.WriteFile(filepath.Join(string(g), "cpu.stat"), fmt.Appendf(nil, "usage_usec %d000000\n", step.usedEach), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := m.Percent(groups, begin.Add(time.Duration(step.tree)), begin.Add(time.Duration(step.second)*time.Second)); got != step.want {
			t.Errorf("%+v: %d", step, got)
		}
	}
}
