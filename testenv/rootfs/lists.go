package rootfs

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"drover/internal/errs"
)

// packageLists are apt's lists of a mirror's packages. The builds of the root file system and of all layers share them,
// because fetching and parsing them takes longer than installing most layers. Those builds never run at the same time.
type packageLists struct {
	dir    string
	mirror string
}

// listsLast is how long the lists are used. A mirror keeps the files that they name for longer.
const listsLast = time.Hour

func listsOf(bed, mirror string) packageLists {
	return packageLists{dir: filepath.Join(bed, "apt"), mirror: mirror}
}

// args make mmdebstrap keep the lists in their folder. Its own cleaning would remove them, so the last hook cleans.
func (l packageLists) args() []string {
	lists := filepath.Join(l.dir, "lists")
	settings := fmt.Sprintf("Dir::State::lists %q; Dir::Cache::srcpkgcache %q;", lists, filepath.Join(l.dir, "srcpkgcache.bin"))
	return []string{
		"--setup-hook=mkdir -p " + shellQuote(filepath.Join(lists, "partial")) + " && echo " + shellQuote(settings) + ` >>"$MMDEBSTRAP_APT_CONFIG"`,
		"--skip=cleanup/apt",
		`--customize-hook=rm -f "$1"/var/cache/apt/*.bin "$1"/var/cache/apt/archives/*.deb`,
	}
}

// fresh reports whether the lists were fetched from this mirror within listsLast.
func (l packageLists) fresh() bool {
	info, err := os.Stat(l.stamp())
	if err != nil || time.Since(info.ModTime()).Abs() > listsLast {
		return false
	}
	from, err := os.ReadFile(l.stamp())
	return err == nil && string(from) == sources(l.mirror)
}

func (l packageLists) markFetched() error {
	if err := os.WriteFile(l.stamp(), []byte(sources(l.mirror)), 0o644); err != nil {
		return errs.New(errs.Failed, "note when apt's lists were fetched: %w", err)
	}
	return nil
}

func (l packageLists) stamp() string { return filepath.Join(l.dir, "fetched") }
