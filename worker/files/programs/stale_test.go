package programs

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestOnlyFilesThatARestartWouldReplaceAreStale(t *testing.T) {
	copied := "/" + Dir + "/" + strings.Repeat("0", 32) + "-libc.so.6"
	bound := map[string]string{"/usr/lib/libssl.so.3": "x", "/usr/lib/libz.so.1.2": "x", "/usr/local/bin/brought": "x"}
	exists := func(file string) bool { return file == "/usr/lib/libssl.so.3" || file == "/opt/app/serve" }
	for file, want := range map[string]string{
		"/usr/lib/libm.so.6":                        "",
		"/opt/app/serve (deleted)":                  "serve",
		"/usr/lib/liblzf.so.1.5 (deleted)":          "liblzf.so.1.5",
		"/tmp/libnetty4711.so (deleted)":            "",
		"/memfd:jit (deleted)":                      "",
		"/usr/lib/libssl.so.3":                      "libssl.so.3",
		"/usr/lib/libz.so.1.2":                      "libz.so.1.2",
		"/usr/local/bin/brought":                    "",
		"/dev/drover" + copied:                      "libc.so.6",
		"/var/lib/drover/w" + copied + " (deleted)": "libc.so.6",
		Detached: "(unnamed)",
	} {
		if got := staleName(file, bound, exists); got != want {
			t.Errorf("%s counts as %q, not as %q", file, got, want)
		}
	}
}

func TestAProgramIsStaleOnceItIsReplaced(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cat")
	install := func() {
		if out, err := exec.CommandContext(t.Context(), "install", "/bin/cat", file).CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}
	}
	install()
	cmd := exec.CommandContext(t.Context(), file)
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = cmd.Wait() }()
	_, _ = in.Write([]byte("x"))
	if _, err := out.Read(make([]byte, 1)); err != nil { // it has mapped all that it will
		t.Fatal(err)
	}
	tree := Tree{Pid: cmd.Process.Pid, Pids: []int{cmd.Process.Pid}}
	if stale := tree.Stale(); stale != nil {
		t.Errorf("before the upgrade: %v", stale)
	}
	if install(); !slices.Equal(tree.Stale(), []string{"cat"}) {
		t.Errorf("after the upgrade: %v", tree.Stale())
	}
}
