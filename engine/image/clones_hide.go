package image

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/errs"
	"drover/internal/parallel"
)

// wholeSuffix ends the name of an image while HideClones has put another in its place.
const wholeSuffix = ".whole"

// RootContext is what HideClones takes from the root's first thread.
type RootContext struct{ Address, Blocked uint64 }

// HideClones makes the images describe a tree without the families' plain tasks, until ShowClones is called.
//
// That tree must never run as it is. So its root blocks all signals and continues at address 0, which kills it, unless
// somebody gives it the returned context.
func HideClones(dir string, families []Family) (root RootContext, err error) {
	hidden, forks := map[uint64]bool{}, map[int]bool{}
	for _, f := range families {
		for _, t := range f.Threads {
			hidden[uint64(t.Tid)] = true
		}
		for _, fork := range f.Forks {
			forks[fork.Pid()] = true
		}
	}
	tree, err := readTree(dir)
	if err == nil {
		err = expandForks(dir, tree, forks)
	}
	if err != nil || len(families) == 0 {
		return root, err
	}
	out := imageHead(magicPstree)
	for _, record := range tree {
		f, _ := parse(record)
		if forks[int(f.number(treePid))] {
			continue
		}
		entry := message(without(record, treeThreads))
		for i, tid := range slices.Collect(f.numbers(treeThreads)) {
			if i == 0 || !hidden[tid] { // the id of a zombie's thread is arbitrary
				entry.number(treeThreads, tid)
			}
		}
		out = withRecord(out, entry)
	}
	first, _ := parse(tree[0])
	name := coreName(int(first.number(treePid)))
	record, err := readSingle(dir, name, magicCore)
	if err != nil {
		return root, err
	}
	core, _ := parse(record)
	root = RootContext{core.inner(coreX86, x86Registers).number(RegisterAddress + 1), core.inner(coreProcess).number(processBlocked)}
	record = extend(record, withNumber(nil, RegisterAddress+1, 0), coreX86, x86Registers)
	record = extend(record, withNumber(nil, processBlocked, ^uint64(0)), coreProcess)
	return root, cmp.Or(putAside(dir, name, single(magicCore, record)), putAside(dir, pstreeImage, out))
}

func putAside(dir, name string, instead []byte) error {
	path := filepath.Join(dir, name)
	if err := os.Link(path, path+wholeSuffix); err != nil {
		return fmt.Errorf("write image: %w", err)
	}
	return replace(path, instead)
}

// ShowClones undoes HideClones. It is idempotent.
func ShowClones(dir string) error {
	show := func(name string) error {
		path := filepath.Join(dir, name)
		return errs.Except(os.Rename(path+wholeSuffix, path), fs.ErrNotExist)
	}
	err := show(pstreeImage)
	tree, unread := readTree(dir)
	if err = cmp.Or(err, unread); err != nil || len(tree) == 0 {
		return err
	}
	root, _ := parse(tree[0])
	return show(coreName(int(root.number(treePid))))
}

// ExpandClones gives each plain fork a copy of the pages that it shares with its parent, and removes ClonesImage. Every
// release can restore the result.
func ExpandClones(dir string) error {
	if !HasClones(dir) {
		return nil
	}
	tree, err := readTree(dir)
	if err == nil {
		err = expandForks(dir, tree, nil)
	}
	if err != nil {
		return err
	}
	return cloneList{}.write(dir)
}

// expandForks expands the forks of ClonesImage that are not kept, and takes them off that list.
func expandForks(dir string, tree [][]byte, kept map[int]bool) error {
	list, err := readCloneList(dir)
	if err != nil {
		return err
	}
	byParent := map[uint64][]int{}
	for _, record := range tree {
		f, _ := parse(record)
		if _, listed := list.Forks[int(f.number(treePid))]; listed && !kept[int(f.number(treePid))] {
			byParent[f.number(treeParent)] = append(byParent[f.number(treeParent)], int(f.number(treePid)))
		}
	}
	for parent, forks := range byParent {
		theirs, err := openLevels(dir, Space{Process, parent})
		if err == nil {
			err = parallel.Each(forks, func(pid int) error { return expandFork(dir, pid, theirs, list.Forks[pid]) })
		}
		if theirs.close(); err != nil {
			return err
		}
	}
	if len(byParent) == 0 {
		return nil
	}
	maps.DeleteFunc(list.Forks, func(pid int, _ []Range) bool { return !kept[pid] })
	return list.write(dir)
}

// expandFork rewrites the pagemap and the pages of one fork.
func expandFork(dir string, pid int, parent levels, inherited []Range) error {
	space := Space{Process, uint64(pid)}
	id, entries, err := ReadPagemap(dir, space)
	if err != nil {
		return err
	}
	own, err := openLevels(dir, space)
	defer own.close()
	if err != nil {
		return err
	}
	for _, r := range inherited {
		entries = append(entries, Entry{r.Start, (r.End - r.Start) / PageSize, PEParent})
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Addr, b.Addr) })
	w, err := ReplacePagemap(dir, space, id)
	if err != nil {
		return err
	}
	buffer := make([]byte, 16*PageSize)
	write := func(address uint64, data []byte) error { return w.Run(address, PEPresent, data) }
	for _, e := range entries {
		switch {
		case err != nil:
		case e.Flags == PEParent:
			err = parent.read(0, e, buffer, write)
		case e.Flags&PEPresent != 0:
			err = own.read(0, e, buffer, write)
		default:
			err = w.Hole(e.Addr, e.Flags, e.Pages)
		}
	}
	return errors.Join(err, w.Close())
}

// ReplacePagemap is like NewPagemapWriter, but first removes the files if they exist.
func ReplacePagemap(dir string, s Space, pagesID uint32) (*PagemapWriter, error) {
	w, err := NewPagemapWriter(dir, s, pagesID)
	if !errors.Is(err, fs.ErrExist) {
		return w, err
	}
	for _, name := range []string{PagemapName(s), PagesName(pagesID)} {
		if err := errs.Except(os.Remove(filepath.Join(dir, name)), fs.ErrNotExist); err != nil {
			return nil, err
		}
	}
	return NewPagemapWriter(dir, s, pagesID)
}
