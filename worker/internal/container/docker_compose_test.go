package container

import (
	"os"
	"path/filepath"
	"testing"
)

func TestARetiredFileLeavesWithItsProjectUnlessItWasChanged(t *testing.T) {
	const came = "services: {}"
	for content, stays := range map[string]bool{came: false, came + " # changed here": true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "compose.yaml")
		if err := os.WriteFile(path+Retired, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		c := Container{HostFiles: map[string]string{dir: "", path: "origin:" + fileSum("origin", []byte(came))}}
		if err := c.removeHostFiles(nil); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); (err == nil) != stays {
			t.Errorf("the directory of a file with %q: %v", content, err)
		}
	}
}

func TestAComposeFileReturnsWithTheLastOfItsContainers(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "compose.yaml")
	if err := os.WriteFile(path, []byte("services: {}"), 0o600); err != nil {
		t.Fatal(err)
	}
	db, web := Container{Name: "db", Definitions: []string{path}}, Container{Name: "web", Definitions: []string{path}}
	for i, step := range []struct {
		do    func() error
		inUse bool
	}{
		{db.RetireDefinitions, false},
		{db.RetireDefinitions, false},
		{web.restoreDefinitions, false},
		{web.RetireDefinitions, false},
		{db.restoreDefinitions, false},
		{web.restoreDefinitions, true},
	} {
		if err := step.do(); err != nil || exists(path) != step.inUse {
			t.Fatalf("after step %d the file is there: %v, %v", i, exists(path), err)
		}
	}
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("the project has the files %v", left)
	}
}
