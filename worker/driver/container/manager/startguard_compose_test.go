package manager

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAComposeFileReturnsWithTheLastOfItsContainers(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(path, []byte("services: {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	db, web := Container{Name: "db", Definitions: []string{path}}, Container{Name: "web", Definitions: []string{path}}
	for i, step := range []struct {
		do    func(Container) error
		on    Container
		inUse bool
	}{
		{RetireDefinitions, db, false},
		{RetireDefinitions, db, false},
		{RestoreDefinitions, web, false},
		{RetireDefinitions, web, false},
		{RestoreDefinitions, db, false},
		{RestoreDefinitions, web, true},
	} {
		if err := step.do(step.on); err != nil || Exists(path) != step.inUse {
			t.Fatalf("after step %d the file is there: %v, %v", i, Exists(path), err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the project has the files %v", left)
	}
}
