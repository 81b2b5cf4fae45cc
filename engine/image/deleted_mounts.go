package image

import (
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// UndeleteMounts makes CRIU forget that the sources of the external mounts at these mount points were deleted, also for
// a process that has such a mount point open. A restore then takes the files that it is given, and does not try to create
// and delete them.
func UndeleteMounts(dir string, points []string) error {
	const fieldPoint, fieldDeleted = 7, 16 // in images/mnt.proto
	all, err := filepath.Glob(filepath.Join(dir, mountImages))
	if err != nil || len(points) == 0 {
		return err
	}
	undeleted := map[uint64]string{}
	for _, path := range all {
		list, err := readMounts(dir, filepath.Base(path))
		if err != nil {
			return err
		}
		out := imageHead(magicMounts)
		for _, m := range list {
			if f, _ := parse(m.record); m.key != "" && slices.Contains(points, f.text(fieldPoint)) {
				m.record, undeleted[m.id] = without(m.record, fieldDeleted), f.text(fieldPoint)
			}
			out = withRecord(out, m.record)
		}
		if err := replace(path, out); err != nil {
			return err
		}
	}
	return undeleteOpenFiles(dir, undeleted)
}

// undeleteOpenFiles drops the remaps of the open files that are the roots of mounts. points has those by their ids.
func undeleteOpenFiles(dir string, points map[uint64]string) error {
	open := map[uint64]func([]byte) []byte{}
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, _ := parse(record)
		if file, is := f.message(3); is { // images/regfile.proto
			if point, has := points[uint64(protowire.DecodeZigZag(file.number(7)))]; has && point == file.text(6) {
				open[f.number(2)] = slices.Clone
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return dropRemaps(dir, open)
}
