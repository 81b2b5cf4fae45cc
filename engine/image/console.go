package image

import "path/filepath"

// devpts is a type of file system in images/mnt.proto.
const devpts = 6

// MountsTerminal reports whether the tree has mounted one of its pseudo-terminals somewhere, as at /dev/console.
func MountsTerminal(dir string) (bool, error) {
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil {
		return false, err
	}
	for _, path := range all {
		list, err := readMounts(dir, filepath.Base(path))
		if err != nil {
			return false, err
		}
		for _, m := range list {
			f, _ := parse(m.record)
			if slave, _ := filepath.Match("/[0-9]*", f.text(6)); slave && f.number(1) == devpts && m.key == "" {
				return true, nil
			}
		}
	}
	return false, nil
}
