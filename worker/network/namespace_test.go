package network

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestANamespaceHasItsOwnTableOfConnections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "net")
	if err := makeNamespace(path); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := Delete(t.Context(), path); err != nil {
			t.Error(err)
		}
	}()
	if err := within(path, func() error {
		size, err := os.ReadFile("/proc/sys/net/ipv4/tcp_ehash_entries")
		if strings.TrimSpace(string(size)) != connectionBuckets {
			t.Errorf("it has %s buckets; a negative number is that of the host's", size)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
}
