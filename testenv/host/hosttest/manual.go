package hosttest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/testenv/host"
	"drover/testenv/rootfs"
)

// Commands returns the commands that a page of docs/ has between a heading and the next: each block of them, without
// its indentation.
func Commands(t testing.TB, page, heading string) (blocks []string) {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for paragraph := range strings.SplitSeq(strings.Trim(section, "\n"), "\n\n") {
		if strings.HasPrefix(paragraph, "    ") {
			blocks = append(blocks, strings.ReplaceAll(paragraph[4:], "\n    ", "\n"))
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("docs/%s has no commands below a heading %q", page, heading)
	}
	return blocks
}

// Follow runs all commands below a heading of a page on a host, word for word, and returns all that they say.
func Follow(t testing.TB, page, heading string, on *host.Host) (said string) {
	t.Helper()
	for _, block := range Commands(t, page, heading) {
		said += Shell(t, on, block)
	}
	return said
}

// Shell is TryShell for a script that must succeed.
func Shell(t testing.TB, h *host.Host, script string) string {
	t.Helper()
	said, err := TryShell(t, h, script)
	if err != nil {
		t.Fatalf("on %s: %v\n%s\n--- said\n%s", h.Name, err, script, said)
	}
	return said
}

// TryShell runs a script in root's home, as typed there, until a command fails. It logs and returns all that it says.
func TryShell(t testing.TB, h *host.Host, script string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	defer cancel()
	const home = "export DEBIAN_FRONTEND=noninteractive; cd\n"
	said, err := h.Command(ctx, "bash", "-e", "-o", "pipefail", "-c", home+script).CombinedOutput()
	t.Logf("%s: %s\n%s", h.Name, script, said)
	return string(said), err
}
