package manager

import (
	"os"
	"path/filepath"
)

// ReinstateStarts is RestoreDefinitions for a container of a compose project that may have been removed. It also removes the
// directory that a boot has made to block the starts of such a container.
func ReinstateStarts(c *Container) error {
	if c == nil || c.Compose.Project == "" {
		return nil
	}
	if left, _ := os.ReadDir(c.Home); len(left) == 1 && left[0].IsDir() && filepath.Join(c.Home, left[0].Name()) == c.BlockPath() {
		if err := os.RemoveAll(c.Home); err != nil {
			return err
		}
	}
	return RestoreDefinitions(*c)
}
