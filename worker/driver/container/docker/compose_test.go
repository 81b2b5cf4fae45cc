package docker

import (
	"os"
	"path/filepath"
	"testing"

	"drover/worker/driver/container/manager"
)

func TestARetiredFileLeavesWithItsProjectUnlessItWasChanged(t *testing.T) {
	const came = "services: {}"
	for content, stays := range map[string]bool{came: false, came + " # changed here": true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "compose.yaml")
		if err := os.WriteFile(path+manager.Retired, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		c := manager.Container{HostFiles: map[string]string{dir: "", path: "origin:" + fileSum("origin", []byte(came))}}
		if err := removeHostFiles(t.Context(), c, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); (err == nil) != stays {
			t.Errorf("the directory of a file with %q: %v", content, err)
		}
	}
}
