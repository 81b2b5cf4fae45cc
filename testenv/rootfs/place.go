package rootfs

import (
	"bytes"
	"os"
	"path/filepath"

	"drover/internal/errs"
)

// TestbedEnv names the environment variable that overrides the test bed's directory. The default is .testbed in the
// module's root.
const TestbedEnv = "DROVER_TESTBED"

// Testbed returns the absolute path of the directory for root file systems, tools and running beds.
func Testbed() (string, error) {
	if dir := os.Getenv(TestbedEnv); dir != "" {
		return filepath.Abs(dir)
	}
	root, err := ModuleRoot()
	if err != nil {
		return "", errs.New(errs.KindOf(err), "find the test bed: %w", err).
			WithNext("run it in drover's source tree, or set %s to the test bed's folder", TestbedEnv)
	}
	return filepath.Join(root, ".testbed"), nil
}

// ModuleRoot returns the root of drover's source tree, which the working directory is in.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", errs.New(errs.Failed, "find drover's source tree: %w", err)
	}
	for at := dir; ; at = filepath.Dir(at) {
		if mod, err := os.ReadFile(filepath.Join(at, "go.mod")); err == nil && bytes.HasPrefix(mod, []byte("module drover\n")) {
			return at, nil
		}
		if at == filepath.Dir(at) {
			return "", errs.New(errs.NotFound, "%s is not in drover's source tree", dir).WithNext("run it there")
		}
	}
}

// Dir returns the built root file system. It fails if there is none or if it was built by another recipe than this one.
func Dir() (string, error) {
	bed, err := Testbed()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(bed, "rootfs")
	if !built(bed) {
		return "", errs.New(errs.NotFound, "%s is missing or was built by an older recipe", dir).
			WithNext("run `make testbed` as root")
	}
	return dir, nil
}

// built says whether the folder holds a root file system of exactly this recipe.
func built(bed string) bool {
	stamp, err := os.ReadFile(stampFile(bed))
	return err == nil && string(stamp) == Recipe()
}

func stampFile(bed string) string { return filepath.Join(bed, "rootfs.stamp") }
