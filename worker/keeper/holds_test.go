package keeper

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
)

// brokenHold is a hold whose CRIU died while committing.
type brokenHold struct{ engine.Hold }

func (brokenHold) Commit(context.Context) (engine.Stats, error) {
	return engine.Stats{}, engine.ErrLost
}
func (brokenHold) Abort(context.Context) error { return engine.ErrDecided }

func TestAKeeperWhoseCRIUDiedInTheReleaseCanStillBeEnded(t *testing.T) {
	k := &keeper{log: slog.New(slog.DiscardHandler), hold: brokenHold{}, id: 7, kind: opRestore, ended: make(chan struct{})}
	body, err := json.Marshal(holdBody{ID: 7})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := k.doHold(&call{ctx: t.Context()}, request{Op: opCommit, Body: body}); err == nil || k.mayHold() == nil {
		t.Errorf("after a release that failed (%v) the keeper may quit before anybody has swept the tree", err)
	}
	if _, err := k.doHold(&call{ctx: t.Context()}, request{Op: opAbort, Body: body}); err == nil {
		t.Error("what was committed has been aborted")
	}
	if err := k.mayHold(); err != nil {
		t.Errorf("the keeper stays for ever: %v", err)
	}
}

// A worker is killed while it holds two trees. The one held for a restore point must resume. The other may have a
// verdict, so it waits for the next worker.
func TestOnlyATreeThatIsToRunAnywayRunsOnWithoutItsWorker(t *testing.T) {
	const point, moves = "KEEPER_POINT", "KEEPER_MOVES"
	if dir := os.Getenv(point); dir != "" { // this is the worker
		for c, final := range map[*Client]migration.FinalState{{Dir: Dir(dir)}: migration.Running, {Dir: Dir(os.Getenv(moves))}: migration.Dead} {
			if _, err := c.Dump(t.Context(), engine.DumpRequest{Images: images(t), FinalState: final}); err != nil {
				t.Fatal(err)
			}
		}
		fmt.Println("held")
		_, _ = os.Stdin.Read(make([]byte, 1))
		return
	}
	ofPoint, ofMove := &model{}, &model{}
	k, c := serving(t, ofPoint)
	_, other := serving(t, ofMove)
	worker := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	worker.Env = []string{point + "=" + string(c.Dir), moves + "=" + string(other.Dir), "TMPDIR=" + t.TempDir()}
	_, err := worker.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	said, err := worker.StdoutPipe()
	if err == nil {
		err = worker.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	word, err := bufio.NewReader(said).ReadString('\n')
	if word != "held\n" {
		t.Errorf("the worker says %q, %v", word, err)
	}
	k.mu.Lock()
	ended := k.ended
	k.mu.Unlock()
	if v := ofPoint.made()[0].decided(); v != migration.Undecided {
		t.Errorf("while its worker lives, the hold was ended by %s", v)
	}
	_ = worker.Process.Kill()
	_ = worker.Wait()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the tree of a point stands still")
	}
	if v := ofPoint.made()[0].decided(); v != migration.Abort {
		t.Errorf("the tree of a point: %s", v)
	}
	if v := ofMove.made()[0].decided(); v != migration.Undecided {
		t.Errorf("a tree that moves was let go by nobody's verdict: %s", v)
	}
	if _, err := c.Dump(t.Context(), engine.DumpRequest{Images: images(t)}); err != nil {
		t.Errorf("the next point: %v", err)
	}
}
