package mirror

import (
	"context"
	"path"
	"slices"

	"golang.org/x/sys/unix"
)

// scanChanged is survey for a volume whose owner knows which directories are unchanged. That owner may not see writes
// through mappings, so the directories of such files are entered all the same.
func (v *volume) scanChanged(ctx context.Context, what Volume) (all []entry, gone []string, err error) {
	mapped := v.aboveMapped()
	var kept []string
	skip := func(name string) bool {
		if what.Skip(name) {
			return true
		}
		n := v.names[name]
		isKept := n != nil && n.kind == unix.S_IFDIR && !mapped[name] && what.Unchanged(name)
		if isKept {
			kept = append(kept, name)
		}
		return isKept
	}
	if v.names["."] != nil && !mapped["."] && what.Unchanged(".") {
		all, err = scan(ctx, what.Dir, func(string) bool { return true })
		return all, nil, err
	}
	if all, err = scan(ctx, what.Dir, skip); err != nil {
		return nil, nil, err
	}

	there := make(map[string]uint32, len(all)+len(kept))
	for i := range all {
		there[all[i].path] = all[i].kind()
		if !slices.Contains(v.devices, all[i].stat.Dev) {
			v.devices = append(v.devices, all[i].stat.Dev)
		}
	}
	for _, name := range kept {
		there[name] = unix.S_IFDIR
	}
	w := walker{volume: v}
	for i := range all {
		n := v.names[all[i].path]
		if !all[i].after || n == nil || n.kind != unix.S_IFDIR {
			continue
		}
		for name := range n.listed.paths {
			kind, isThere := there[name]
			if !isThere || kind != unix.S_IFDIR && v.names[name].kind == unix.S_IFDIR {
				w.remove(name)
			}
		}
	}
	return all, w.gone, nil
}

// aboveMapped returns the directories that lead to the copy's files which a process can write through a mapping.
func (v *volume) aboveMapped() map[string]bool {
	above := map[string]bool{}
	for number := range v.opts.Writers.files {
		for _, device := range v.devices {
			n := v.nodes[inode{device, number}]
			if n == nil {
				continue
			}
			for _, name := range n.names {
				for name != "." {
					name = path.Dir(name)
					above[name] = true
				}
			}
		}
	}
	return above
}
