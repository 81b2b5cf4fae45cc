package image

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	vmaAnonShared = 1 << 8
	vmaSystemV    = 1 << 10
	attachedPart  = 0x7fffffff // SYSV_SHMEM_SKIP_FD in criu/include/shmem.h
)

// OnlyAttachSegments makes a restore of the images in dir leave the tree in CRIU's IPC namespace, and attach the System V
// segments that it finds there. CRIU then neither creates nor fills any.
func OnlyAttachSegments(dir string) error {
	segments, err := ReadSegments(dir)
	if err != nil {
		return err
	}
	tasks, err := ReadTasks(dir)
	if err == nil {
		err = attachIn(dir, tasks, segments, false)
	}
	if err != nil {
		return err
	}
	return joinIPC(dir, tasks[0].Pid)
}

// AttachSegments makes a restore of the images in dir attach these segments of the tree's own namespace without creating
// them. CRIU must be told to join a namespace that has them.
func AttachSegments(dir string, these []Segment) error {
	tasks, err := ReadTasks(dir)
	if err == nil {
		err = attachIn(dir, tasks, these, true)
	}
	if err != nil {
		return err
	}
	return dropSegments(dir, these)
}

// attachIn rewrites the tasks' mappings of the segments. Unless others is set, they may map no other segment.
func attachIn(dir string, tasks []Task, segments []Segment, others bool) error {
	sizes := map[uint64]uint64{}
	for _, s := range segments {
		sizes[s.ID] = uint64(s.Size+PageSize-1) / PageSize * PageSize
	}
	for _, t := range tasks {
		if t.State == Zombie {
			continue
		}
		name, out := fmt.Sprintf("mm-%d.img", t.Pid), imageHead(magicMM)
		err := eachRecordOf(dir, name, magicMM, maxMM, func(b []byte) error {
			a := attacher{name: name, sizes: sizes, others: others}
			mm, err := a.rewrite(b)
			out = withRecord(out, mm)
			return err
		})
		if err == nil {
			err = replace(filepath.Join(dir, name), out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// attacher rewrites the mappings of one process.
type attacher struct {
	name   string
	sizes  map[uint64]uint64 // of the segments, in whole pages
	others bool              // mappings of other segments are left to CRIU

	id, next, end uint64 // of an attachment split into several mappings: its segment, the next mapping's start, and its end
}

// rewrite returns an mm_entry (images/mm.proto) in which each mapping of a segment is as attach returns it.
func (a *attacher) rewrite(mm []byte) (out []byte, err error) {
	const mappings = 14
	var vma fields
	for len(mm) > 0 {
		num, typ, n := protowire.ConsumeField(mm)
		if n < 0 {
			return nil, bad(a.name, "its entry cannot be read")
		}
		whole := mm[:n]
		if mm = mm[n:]; num == mappings && typ == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(whole)
			record, _ := protowire.ConsumeBytes(whole[tag:])
			if vma, _ = parseInto(vma, record); vma.number(7)&vmaSystemV != 0 {
				if record, err = a.attach(record, vma); err != nil {
					return nil, err
				}
				whole = withText(nil, mappings, string(record))
			}
		}
		out = append(out, whole...)
	}
	if a.next != a.end {
		return nil, a.partial()
	}
	return out, nil
}

// attach returns a vma_entry as CRIU hands it to its restorer (open_shmem_sysv in criu/shmem.c): the descriptor is the
// segment's id, and PROT_EXEC asks for a writable attachment. Without vmaAnonShared, CRIU does not look the segment up.
func (a *attacher) attach(record []byte, vma fields) ([]byte, error) {
	start, offset, id := vma.number(1), vma.number(3), vma.number(4)
	prot, fd := vma.number(5)&^unix.PROT_EXEC, id
	switch size, known := a.sizes[id]; {
	case !known && a.others:
		return record, nil
	case !known:
		return nil, bad(a.name, "System V segment %d is not in the images", id)
	case offset == 0 && a.next == a.end:
		a.id, a.end = id, start+size
		if access, has := vma.one(10); !has || access == unix.O_RDWR {
			prot |= unix.PROT_EXEC
		}
	case id == a.id && start == a.next && offset == size-(a.end-start):
		fd = attachedPart
	default:
		a.id = id
		return nil, a.partial()
	}
	a.next = vma.number(2)
	record = withNumber(withNumber(record, 5, prot), 7, vma.number(7)&^vmaAnonShared)
	return withNumber(record, 8, protowire.EncodeZigZag(int64(fd))), nil
}

func (a *attacher) partial() error {
	return bad(a.name, "the process has unmapped a part of System V segment %d", a.id)
}

// joinIPC rewrites the inventory as if CRIU had run in the IPC namespace of the process with that pid.
func joinIPC(dir string, pid int) error {
	const inventory, rootIDs = "inventory.img", 3
	var ipc uint64
	err := eachRecord(dir, fmt.Sprintf("ids-%d.img", pid), magicIDs, func(b []byte) error {
		ids, _ := parse(b)
		ipc = ids.number(idOfIPC)
		return nil
	})
	if err != nil {
		return err
	}
	out := protowire.AppendFixed32(nil, magicInventory)
	err = eachRecord(dir, inventory, magicInventory, func(b []byte) error {
		record, err := withOtherIDs(b, rootIDs, ipc, idOfIPC)
		out = withRecord(out, record)
		return err
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, inventory), out)
}
