package suites

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
)

// repeatScript runs the script $2 in the folders 1, 2 and so on, $1 times. A pass has ended when it has the file "exit".
const repeatScript = `n=0
while [ $n != $1 ]; do
	n=$((n + 1))
	mkdir $n && cd $n || exit
	sh -ec "$2" >output 2>&1
	echo $? >code && mv code exit && cd ..
done`

// pointsPerMove is how many restore points lie between the moves of a long pass.
const pointsPerMove = 6

// regression is a set of tests that comes to an end. It is repeated so that every disturbance meets a pass.
type regression struct {
	user, script string
	// read returns the results of the pass in a folder.
	read func(dir string) (results, error)
}

func (g regression) try(t *testing.T, r *run) (undisturbed results, disturbed []results) {
	start := func(name, passes string) *passing {
		return &passing{tree: r.lane.start(t, name, g.user, nil, "sh", "-c", repeatScript, "sh", passes, g.script), since: time.Now()}
	}
	twin, w := start(r.program.name+"-twin", "1"), start(r.program.name, "endless")
	r.tree = w.tree
	r.disturb(t, func() { w.ended(t) })
	last := w.ended(t) + 1
	over := func() bool { return w.ended(t) >= last }
	for i := 0; r.protected; i++ {
		if r.awaitPoints(t, pointsPerMove, over); over() {
			break
		}
		if i%3 == 1 {
			r.rollBack(t)
		} else {
			r.move(t)
		}
	}
	w.await(t, last)
	for n := range w.ended(t) {
		disturbed = append(disturbed, g.results(t, w.tree, n+1))
	}
	r.lane.Do(t, "stop", w.name, "--signal", "KILL")
	twin.await(t, 1)
	return g.results(t, twin.tree, 1), disturbed
}

// results returns the results of a pass. Its exit code is one of them, unless a failed test explains it.
func (g regression) results(t *testing.T, w *tree, pass int) results {
	t.Helper()
	dir := w.path(strconv.Itoa(pass))
	output, _ := os.ReadFile(dir + "/output")
	exit, _ := os.ReadFile(dir + "/exit")
	all, err := g.read(dir)
	if err != nil {
		t.Fatalf("pass %d of %s has no results: %v\n%s", pass, w.name, err, tail(string(output)))
	}
	if code := strings.TrimSpace(string(exit)); code != "0" && !all.anyFailed() {
		all["the whole pass"] = result{failed, "exit code " + code + "\n" + tail(string(output))}
	}
	return all
}

// passing is a tree that runs repeatScript.
type passing struct {
	*tree
	progress string    // the pass and the size of its output
	since    time.Time // when progress changed
}

// ended returns how many passes have ended. It fails the test if the tree has printed nothing for too long.
func (p *passing) ended(t *testing.T) (n int) {
	t.Helper()
	for ; ; n++ {
		if _, err := os.Stat(p.path(strconv.Itoa(n+1), "exit")); err != nil {
			break
		}
	}
	output, _ := os.ReadFile(p.path(strconv.Itoa(n+1), "output"))
	if now := fmt.Sprint(n, len(output)); now != p.progress {
		p.progress, p.since = now, time.Now()
	}
	if time.Since(p.since) > hosttest.Patience {
		t.Fatalf("%s hangs in pass %d, after:\n%s", p.name, n+1, tail(string(output)))
	}
	return n
}

// await returns when a pass has ended, which may take longer than the tests' patience.
func (p *passing) await(t *testing.T, pass int) {
	t.Helper()
	for p.ended(t) < pass {
		time.Sleep(200 * time.Millisecond)
	}
}
