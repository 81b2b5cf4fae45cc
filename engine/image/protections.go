package image

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Protected is a mapping with its PROT_ bits.
type Protected struct {
	Range
	Protection uint64
}

// Misprotected returns the mappings to which CRIU would give a wrong protection, by pid. If a private mapping has the
// addresses of one in the parent, CRIU lets the child inherit that. It then leaves a writable one with the parent's
// protection and PROT_WRITE (premap_private_vma in criu/mem.c).
func Misprotected(dir string) (map[int][]Protected, error) {
	records, err := readTree(dir) // ReadTasks would also read each core
	if err != nil {
		return nil, err
	}
	var tasks []Task
	isParent := map[int]bool{}
	for _, record := range records {
		f, _ := parse(record)
		tasks = append(tasks, Task{Pid: int(f.number(treePid)), Parent: int(f.number(treeParent))})
		isParent[int(f.number(treeParent))] = true
	}
	wrong := map[int][]Protected{}
	inheritable := map[int]map[Range]uint64{} // the protections that the children of each process get
	for _, t := range tasks {                 // parents come first
		if inheritable[t.Parent] == nil && !isParent[t.Pid] {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, fmt.Sprintf("mm-%d.img", t.Pid))); err != nil { // it is a zombie
			continue
		}
		mappings, err := readMappings(dir, uint64(t.Pid))
		if err != nil {
			return nil, err
		}
		if isParent[t.Pid] {
			inheritable[t.Pid] = make(map[Range]uint64, len(mappings))
		}
		for _, m := range mappings {
			if m.status&(vmaAnonPrivate|vmaFilePrivate) == 0 {
				continue
			}
			got, isInherited := inheritable[t.Parent][m.Range]
			if !isInherited {
				got = m.prot | unix.PROT_WRITE
			}
			if m.prot&unix.PROT_WRITE != 0 && got != m.prot {
				wrong[t.Pid] = append(wrong[t.Pid], Protected{m.Range, m.prot})
			}
			if isParent[t.Pid] {
				inheritable[t.Pid][m.Range] = got
			}
		}
	}
	return wrong, nil
}
