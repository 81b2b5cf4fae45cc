package image

import (
	"errors"
	"path"
	"path/filepath"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// AddedMount is an external mount for a restore to create in the tree.
type AddedMount struct{ At, Key string }

// AddMounts rewrites the images in dir so that the files below the given directories come from external mounts. List
// outer mounts first. like is the mount point of one of the tree's existing external mounts. The tree must have one
// mount namespace.
func AddMounts(dir, like string, added []AddedMount) error {
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil || len(all) != 1 {
		return bad(mountImages, "mounts can be added to one mount namespace, and the service has %d", len(all))
	}
	list, err := readMounts(dir, filepath.Base(all[0]))
	if err != nil {
		return err
	}
	t := mountTable{list: list, at: map[string]int{}}
	for i, m := range list {
		f, _ := parse(m.record)
		t.at[f.text(7)], t.last = i, max(t.last, m.id, m.parent)
	}
	model, ok := t.at[like]
	if !ok {
		return bad(mountImages, "nothing is mounted at %s", like)
	}
	for _, a := range added {
		t.add(a, list[model])
	}
	files, err := rewriteFiles(dir, nil, func(record []byte) ([]byte, error) {
		f, _ := parse(record)
		if i := t.holder(f.text(6)); i >= len(list) {
			record = withNumber(record, 7, protowire.EncodeZigZag(int64(t.list[i].id)))
		}
		return record, nil
	})
	if err != nil {
		return err
	}
	out := imageHead(magicMounts)
	for _, m := range t.list {
		out = withRecord(out, m.record)
	}
	return errors.Join(replace(all[0], out), replace(filepath.Join(dir, filesImage), files))
}

// mountTable is the mounts of one namespace.
type mountTable struct {
	list []mount
	at   map[string]int // indexes in list, by mount point
	last uint64         // the highest id
}

// holder returns the index of the mount that a path is in.
func (t *mountTable) holder(file string) int {
	for file = path.Join("/", file); ; file = path.Dir(file) {
		if i, ok := t.at[file]; ok || file == "/" {
			return i
		}
	}
}

// add adds an external mount that is a copy of model. If a mount already exists at that path, it only sets its key.
// Field numbers are those of images/mnt.proto.
func (t *mountTable) add(a AddedMount, model mount) {
	if i, ok := t.at[a.At]; ok {
		t.list[i].record = withText(t.list[i].record, 18, a.Key)
		return
	}
	parent := t.list[t.holder(a.At)]
	f, _ := parse(parent.record)
	flags, _ := f.one(5)
	t.last++
	record := withNumber(withNumber(model.record, 2, t.last), 4, parent.id)
	record = withNumber(withNumber(withNumber(record, 5, flags), 10, 0), 11, 0)
	record = withText(record, 6, "/added-"+strconv.FormatUint(t.last, 10)) // so that it is not a bind mount
	t.at[a.At] = len(t.list)
	t.list = append(t.list, mount{id: t.last, record: withText(withText(record, 7, a.At), 18, a.Key)})
}
