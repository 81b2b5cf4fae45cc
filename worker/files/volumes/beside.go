package volumes

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"drover/internal/errs"
)

// A directory within a web site, such as its uploads, is served under any name, and the rules that protect it know only its
// own. So a copy of it goes into a directory that only root can enter: a holder.

var siteDirs = regexp.MustCompile(`^/(var/www|srv/www|usr/share)/[^/]+/|/(htdocs|html|public|public_html|static|wp-content)/`)

// isInSite reports whether a directory seems to lie among a web site's pages.
func isInSite(dir string) bool {
	hasPage := func(name string) bool { return There(filepath.Join(filepath.Dir(dir), name)) }
	return siteDirs.MatchString(dir) || slices.ContainsFunc([]string{"index.html", "index.php", ".htaccess"}, hasPage)
}

const holderSuffix = ".d"

// beside returns a free path for a directory that leaves its own. kind is asideName or outdatedName.
func beside(dir, kind string) string {
	if isInSite(dir) {
		return free(filepath.Join(filepath.Dir(dir), kind+holderSuffix, filepath.Base(dir)))
	}
	return free(dir + kind)
}

func isHeld(path string) bool {
	return slices.Contains([]string{asideName + holderSuffix, outdatedName + holderSuffix}, filepath.Base(filepath.Dir(path)))
}

// makeHolder creates the holder of a path, if it is in one.
func makeHolder(path string) error {
	if !isHeld(path) {
		return nil
	}
	return errs.Except(mkdir(filepath.Dir(path)), fs.ErrExist)
}

// dropHolder removes the holder of a path that is gone, unless it has other copies.
func dropHolder(path string) {
	if isHeld(path) {
		_ = Remove(filepath.Dir(path))
	}
}
