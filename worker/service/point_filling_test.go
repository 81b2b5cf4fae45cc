package service

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	"drover/internal/wait"
)

// signalFiller signals the only filler of this test host, and returns its pid.
func signalFiller(signal unix.Signal) (pid int, err error) {
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		return 0, err
	}
	for _, path := range commands {
		if b, _ := os.ReadFile(path); bytes.HasPrefix(b, []byte("drover\x00keeper\x00fill\x00")) {
			pid, err = strconv.Atoi(filepath.Base(filepath.Dir(path)))
		}
	}
	if err == nil && pid == 0 {
		err = errors.New("all memory was in place too soon")
	}
	if err == nil {
		err = unix.Kill(pid, signal)
	}
	return pid, err
}

// killFiller kills a workload's filler, and returns the first status that does not say Filling, as a recovery reads it.
func (h *Host) killFiller(ctx context.Context, name string) (st workload.Status, err error) {
	if _, err := signalFiller(unix.SIGKILL); err != nil {
		return st, err
	}
	wait.Until(ctx, time.Millisecond, func() bool {
		st = h.Brief(name)
		return !st.Filling
	})
	return st, ctx.Err()
}

// stopFiller stops a workload's filler, returns the status once it shows the stall, and resumes the filler.
func (h *Host) stopFiller(ctx context.Context, name string) (workload.Status, error) {
	pid, err := signalFiller(unix.SIGSTOP)
	if err != nil {
		return workload.Status{}, err
	}
	st, err := h.awaitTrouble(ctx, name, true)
	if err := unix.Kill(pid, unix.SIGCONT); err != nil {
		return st, err
	}
	if err == nil {
		_, err = h.awaitTrouble(ctx, name, false)
	}
	return st, err
}

// awaitTrouble returns when there is trouble with a workload, or none any more.
func (h *Host) awaitTrouble(ctx context.Context, name string, trouble bool) (workload.Status, error) {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if st, err := h.Get(ctx, name); err != nil || (st.Trouble != "") == trouble {
			return st, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return workload.Status{}, ctx.Err()
		}
	}
}

// large is the counter with so much memory that it takes a while to put it in place.
const large = `
memory = bytearray(256 << 20)
for i in range(0, len(memory), 4096): memory[i:i+8] = i.to_bytes(8, 'big')
` + counter

func TestARestoredTreeSaysThatItsMemoryDoesNotCome(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	spec := counterSpec("large")
	spec.Command = []string{"python3", "-W", "ignore", "-c", large}
	alpha.do(step{Do: "start", Spec: spec, Epoch: 1})
	alpha.waitCount("large")
	point := alpha.do(step{Do: "points", Name: "large", Epoch: 1, Dir: "/root/points", Count: 1, Grace: time.Second}).Point
	alpha.do(step{Do: "stop", Name: "large", Signal: 9})
	st := alpha.do(step{Do: "restore", Name: "large", Dir: point.Dir, Epoch: 1, Fails: "filling"}).Status
	if !st.Unfilled() || st.End.Restarting {
		t.Errorf("after its filler has failed it is %s, not lost: %+v", st.State, st.End)
	}
	st = alpha.do(step{Do: "restore", Name: "large", Dir: point.Dir, Epoch: 1, Fails: "filler"}).Status
	if !strings.Contains(st.Trouble, "stands still") || !strings.Contains(st.Trouble, "drover recover large") {
		t.Errorf("it says %q", st.Trouble)
	}
	alpha.waitCount("large") // it has its memory now
	inSequence(t, alpha.do(step{Do: "logs", Name: "large"}).Logs)
	alpha.do(step{Do: "rm", Name: "large", Force: true})
}
