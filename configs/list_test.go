package configs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestPeersAreAListInFilesAndInTheEnvironment(t *testing.T) {
	file, again := filepath.Join(t.TempDir(), "a.yaml"), filepath.Join(t.TempDir(), "b.yaml")
	os.WriteFile(file, []byte("peers: [a, 'b:1', 'fd00::1']\n"), 0o600)
	c, err := LoadCoordinator(file, nil)
	if err != nil || c.Peers != "a:7201,b:1,[fd00::1]:7201" {
		t.Fatalf("got %q, %v", c.Peers, err)
	}
	Write(again, "a test", &c)
	if written, err := LoadCoordinator(again, nil); err != nil || written != c {
		t.Errorf("written and read, it is %+v: %v", written, err)
	}
	t.Setenv("DROVER_PEERS", "x, y:2")
	if c, err := LoadCoordinator(file, nil); err != nil || c.Peers != "x:7201,y:2" {
		t.Errorf("got %q, %v", c.Peers, err)
	}
}
