package manager

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

// The ended containers of a compose project are no workloads, but a boot starts those with `restart: always`. The
// container that carries them lists them in a note, and they are blocked and pinned along with it.

const endedNote = "drover-ended"

func endedPinFile(id string) string { return pinFile(id + "-ended") }

// EndedContainers returns the containers that SetEnded has listed for c and that still exist, as far as blocking them needs.
func EndedContainers(c Container) (all []Container) {
	if c.Home == "" {
		return nil
	}
	ids, _ := ReadNote(c.Home, endedNote) // then they stay as they are
	for id := range strings.FieldsSeq(ids) {
		if e := (Container{Manager: c.Manager, ID: id, Home: filepath.Join(filepath.Dir(c.Home), id)}); !isRemoved(e) {
			all = append(all, e)
		}
	}
	return all
}

// SetEnded lists the ended containers that c carries, and pins them if c is pinned.
func SetEnded(c Container, ids []string) error {
	had, err := ReadNote(c.Home, endedNote)
	isSame := slices.Equal(strings.Fields(had), ids)
	if err == nil && !isSame {
		err = WriteNote(c.Home, endedNote, strings.Join(ids, "\n"))
	}
	switch {
	case err != nil || isSame && Exists(endedPinFile(c.ID)):
		return err
	case len(ids) == 0 || !HasPin(c.ID):
		return errs.Except(os.Remove(endedPinFile(c.ID)), fs.ErrNotExist)
	}
	var rules []byte
	for _, e := range EndedContainers(c) {
		rules = append(rules, pinRulesIn(endedPinFile(c.ID), e)...)
	}
	return durable.ReplaceShared(endedPinFile(c.ID), rules, 0o644)
}

// BlockEnded blocks the starts of the ended containers that c carries.
func BlockEnded(c Container) (err error) {
	for _, e := range EndedContainers(c) {
		err = errors.Join(err, BlockFile(e.BlockPath()))
	}
	return err
}

// UnblockEnded undoes BlockEnded, and what a boot has done. It leaves out a container that is disarmed as a workload.
func UnblockEnded(c Container) (err error) {
	for _, e := range EndedContainers(c) {
		if !Exists(filepath.Join(e.Home, PolicyNote)) {
			err = errors.Join(err, UnblockFile(e.BlockPath()))
		}
	}
	return err
}

// AwaitOnly makes each compose file wait for no other containers than the named ones, and restores it if that leaves none.
// The others have ended or were removed while the project was away. It also forgets the files beside them that are gone.
func AwaitOnly(running map[string][]string) (err error) {
	for path, names := range running {
		notes, _ := os.ReadDir(path + AwaySuffix) // there may be none
		for _, note := range notes {
			if !slices.Contains(names, note.Name()) {
				err = errors.Join(err, os.RemoveAll(filepath.Join(path+AwaySuffix, note.Name())))
			}
		}
		err = errors.Join(err, restoreDefinition(path))
		beside, _ := os.ReadDir(filepath.Dir(path))
		for _, e := range beside {
			if file, isAway := strings.CutSuffix(filepath.Join(filepath.Dir(path), e.Name()), AwaySuffix); isAway && !Exists(CurrentPath(file)) {
				err = errors.Join(err, os.RemoveAll(file+AwaySuffix))
			}
		}
	}
	return err
}
