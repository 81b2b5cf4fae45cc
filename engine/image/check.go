package image

import (
	"fmt"
	"os"
	"path/filepath"

	"drover/internal/parallel"
)

// perProcess lists the images that every live process has, with their magic numbers (criu/include/magic.h). If one is
// missing, CRIU crashes in the half-built process.
var perProcess = map[string]uint32{"mm": 0x57492820, "ids": 0x54432030, "fs": 0x51403912}

// Check verifies that dir holds a complete dump for CRIU 4.2: an inventory, the images of each process, a pagemap for
// each live process, and page files of exactly the right size. It reads no pages. A truncated, foreign or missing file
// yields an ErrBadImage that names it.
func Check(dir string) error { return check(dir, false) }

// CheckLazy is like Check, but allows the pages that a lazy dump omits.
func CheckLazy(dir string) error { return check(dir, true) }

func check(dir string, lazy bool) error {
	inv, err := ReadInventory(dir)
	if err != nil {
		return err
	}
	if inv.Version < 1 || inv.Version > 2 {
		return bad("inventory.img", "version %d is not one that drover knows", inv.Version)
	}
	tasks, err := ReadTasks(dir)
	if err != nil {
		return err
	}
	if err := parallel.Each(tasks, func(t Task) error { return checkProcess(dir, t) }); err != nil {
		return err
	}
	spaces, err := Spaces(dir)
	if err != nil {
		return err
	}
	ids, err := parallel.Map(spaces, func(s Space) (uint32, error) { return checkSpace(dir, s, lazy) })
	if err != nil {
		return err
	}
	owner := map[uint32]Space{}
	for i, s := range spaces {
		id := ids[i]
		if other, taken := owner[id]; taken {
			return bad(PagesName(id), "it belongs to %s and to %s", other, s)
		}
		owner[id] = s
	}
	return nil
}

func checkProcess(dir string, t Task) error {
	if t.State != Alive && t.State != Stopped {
		return nil // a zombie has no memory
	}
	for kind, magic := range perProcess {
		most := uint32(maxRecord)
		if kind == "mm" {
			most = maxMM
		}
		if err := eachRecordOf(dir, fmt.Sprintf("%s-%d.img", kind, t.Pid), magic, most, func([]byte) error { return nil }); err != nil {
			return err
		}
	}
	pagemap := PagemapName(Space{Process, uint64(t.Pid)})
	if _, err := os.Stat(filepath.Join(dir, pagemap)); err != nil {
		return bad(pagemap, "it is missing")
	}
	return nil
}

// checkSpace compares a pages file with its pagemap.
func checkSpace(dir string, s Space, lazy bool) (pagesID uint32, err error) {
	id, entries, err := ReadPagemap(dir, s)
	if err != nil {
		return 0, err
	}
	var want uint64
	for _, e := range entries {
		switch {
		case lazy && e.Flags&PELazy != 0 && e.Flags&PEPresent != 0: // CRIU would skip such a page
			return 0, bad(PagemapName(s), "page %#x was not left to a lazy restore", e.Addr)
		case e.Flags&PEPresent != 0:
			want += e.Pages * PageSize
		case e.Flags&PELazy != 0 && e.Flags&PEParent == 0 && !lazy:
			return 0, bad(PagemapName(s), "page %#x was left to a lazy restore", e.Addr)
		}
	}
	st, err := os.Stat(filepath.Join(dir, PagesName(id)))
	if err != nil {
		return 0, bad(PagesName(id), "it is missing")
	}
	if uint64(st.Size()) != want {
		return 0, bad(PagesName(id), "it has %d bytes and its pagemap says %d", st.Size(), want)
	}
	return id, nil
}
