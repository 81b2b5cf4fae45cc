package programs

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTheArchivesOfJavaAreItsScripts(t *testing.T) {
	got := scriptsIn(strings.Fields("/usr/bin/java -Xmx1g -cp lib/a.jar:classes:/opt/b.war Main data.txt"))
	if !slices.Equal(got, []string{"lib/a.jar", "/opt/b.war"}) {
		t.Errorf("%q", got)
	}
}

func TestAScriptThatHasChangedSinceItsStartIsStale(t *testing.T) {
	dir := t.TempDir()
	built := time.Now().Add(-time.Hour)
	install := func() {
		if err := os.WriteFile(dir+"/app.sh", []byte("echo runs; read line\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(dir+"/app.sh", built, built); err != nil {
			t.Fatal(err)
		}
	}
	install()
	cmd := exec.CommandContext(t.Context(), "sh", "app.sh")
	cmd.Dir = dir
	input, _ := cmd.StdinPipe()
	output, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer input.Close()
	if _, err := bufio.NewReader(output).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	tree := Tree{Pid: cmd.Process.Pid, Pids: []int{cmd.Process.Pid}}
	if got := tree.Stale(); len(got) > 0 {
		t.Errorf("at its start: %v", got)
	}
	moved := tree
	moved.Began = built.Add(-time.Hour)
	if got := moved.Stale(); !slices.Equal(got, []string{"app.sh"}) {
		t.Errorf("if it was changed before a move: %v", got)
	}
	for end := time.Now().Add(time.Minute); !slices.Contains(tree.Stale(), "app.sh"); install() {
		if time.Now().After(end) {
			t.Fatal("an upgrade that keeps the file's time is not noticed")
		}
		time.Sleep(100 * time.Millisecond) //nolint:forbidigo // between two tries
	}
}
