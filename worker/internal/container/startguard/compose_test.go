package startguard

import (
	"os"
	"path/filepath"
	"testing"

	"drover/worker/internal/container"
)

func TestAComposeFileReturnsWithTheLastOfItsContainers(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(path, []byte("services: {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	db, web := container.Container{Name: "db", Definitions: []string{path}}, container.Container{Name: "web", Definitions: []string{path}}
	for i, step := range []struct {
		do    func(container.Container) error
		on    container.Container
		inUse bool
	}{
		{RetireDefinitions, db, false},
		{RetireDefinitions, db, false},
		{RestoreDefinitions, web, false},
		{RetireDefinitions, web, false},
		{RestoreDefinitions, db, false},
		{RestoreDefinitions, web, true},
	} {
		if err := step.do(step.on); err != nil || container.Exists(path) != step.inUse {
			t.Fatalf("after step %d the file is there: %v, %v", i, container.Exists(path), err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the project has the files %v", left)
	}
}
