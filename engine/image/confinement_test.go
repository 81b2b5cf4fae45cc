package image

import (
	"os"
	"path/filepath"
	"testing"
)

func FuzzConfinement(f *testing.F) {
	f.Add([]byte(`{"deny_write_exec":1,"users":{"maps":"0 0 1 and 0 0 1","groups":[4]},"outside":{"file[6f:1]":"L3Zhci9sb2cveA=="}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, confinementImage), text, 0o600); err != nil {
			t.Fatal(err)
		}
		_, _ = ReadConfinement(dir) // it must not panic
	})
}
