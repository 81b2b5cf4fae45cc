package cachewatch

import (
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// key names a file as the kernel does.
type key struct{ Inode, Device uint64 }

// keyOf returns the key of a file, or of its whole file system for inode 0.
func keyOf(device, inode uint64) key {
	const minorBits = 20 // of a device number within the kernel
	return key{inode, uint64(unix.Major(device))<<minorBits | uint64(unix.Minor(device))}
}

// Kinds of events.
const (
	dirtied = iota
	evicted
	reshaped // truncated, punched, zeroed or shifted
	stamped  // given a ctime
	bypassed // read or written directly, or given other blocks
)

// An event is five numbers of 8 bytes. The programs put it together on their stack, at these offsets from its start.
const (
	atInode = 8 * iota
	atDevice
	atKind
	atPage  // the index of the folio's first page
	atOrder // the folio has 1<<order pages
	eventSize

	onStack = -eventSize
	scratch = onStack - 8
)

// tracepoint says where events of a kind come from, and which argument leads to the file.
type tracepoint struct {
	name     string
	kind     int32
	argument int16
	is       string // the argument's type
}

var ofPageCache = []tracepoint{
	{"writeback_dirty_folio", dirtied, 0, "folio"},
	{"mm_filemap_delete_from_page_cache", evicted, 0, "folio"},
}

// ofFileSystem lists the file systems that can be watched, by their magic numbers.
var ofFileSystem = map[int64][]tracepoint{
	unix.EXT4_SUPER_MAGIC: {
		{"ext4_truncate_enter", reshaped, 0, "inode"},
		{"ext4_punch_hole", reshaped, 0, "inode"},
		{"ext4_zero_range", reshaped, 0, "inode"},
		{"ext4_collapse_range", reshaped, 0, "inode"},
		{"ext4_insert_range", reshaped, 0, "inode"},
		{"iomap_dio_rw_begin", bypassed, 0, "kiocb"},
		{"iomap_dio_complete", bypassed, 0, "kiocb"},    // catches direct I/O that began before the watch
		{"ext4_es_remove_extent", bypassed, 0, "inode"}, // also when two files exchange blocks, by EXT4_IOC_MOVE_EXT
	},
	unix.BTRFS_SUPER_MAGIC: nil, // it has no such tracepoints: see File.evictLocked
	unix.XFS_SUPER_MAGIC: {
		{"xfs_setattr", reshaped, 0, "xfs_inode"},
		{"xfs_free_file_space", reshaped, 0, "xfs_inode"},
		{"xfs_insert_file_space", reshaped, 0, "xfs_inode"},
		{"xfs_reflink_remap_range", reshaped, 3, "xfs_inode"},
	},
}

// assembler writes programs for the running kernel, whose BTF gives the offsets of fields.
type assembler struct{ *bpf.KernelTypes }

// program returns a BPF program that puts an event into ring if the file is in files. If the ring is full it counts up
// lost.
func (a *assembler) program(t tracepoint, files, ring, lost *ebpf.Map) asm.Instructions {
	const argument, inode = asm.R6, asm.R7
	findInode := asm.Instructions{asm.Mov.Reg(asm.R0, argument)}
	describe := asm.Instructions{asm.Mov.Imm(asm.R0, 0), put(atPage), put(atOrder)}
	switch t.is {
	case "folio":
		findInode = slices.Concat(a.read(argument, "folio", "mapping"), a.read(asm.R0, "address_space", "host"))
		describe = a.describeFolio(argument)
	case "kiocb":
		findInode = slices.Concat(a.read(argument, "kiocb", "ki_filp"), a.read(asm.R0, "file", "f_inode"))
	case "xfs_inode":
		findInode = append(findInode, asm.Add.Imm(asm.R0, a.Offset("xfs_inode", "i_vnode")))
	}
	number := append(a.read(inode, "inode", "i_ino"), put(atInode))
	if t.kind == stamped { // the whole file system is watched
		// An inode without a dentry is being read from the disk or made, not changed.
		named := append(a.read(inode, "inode", "i_dentry"), asm.JEq.Imm(asm.R0, 0, "out"))
		number, describe = asm.Instructions{asm.Mov.Imm(asm.R0, 0), put(atInode)}, slices.Concat(named, describe, number)
	}
	return slices.Concat(
		asm.Instructions{asm.LoadMem(argument, asm.R1, 8*t.argument, asm.DWord)},
		findInode, asm.Instructions{asm.Mov.Reg(inode, asm.R0)},
		number,
		a.read(inode, "inode", "i_sb"), a.read(asm.R0, "super_block", "s_dev"), asm.Instructions{put(atDevice)},
		mapAnd(files, onStack), asm.Instructions{
			asm.FnMapLookupElem.Call(),
			asm.JEq.Imm(asm.R0, 0, "out"),
			asm.Mov.Imm(asm.R0, t.kind), put(atKind),
		},
		describe,
		mapAnd(ring, onStack), asm.Instructions{
			asm.Mov.Imm(asm.R3, eventSize),
			asm.Mov.Imm(asm.R4, unix.BPF_RB_NO_WAKEUP),
			asm.FnRingbufOutput.Call(),
			asm.JEq.Imm(asm.R0, 0, "out"),
			asm.LoadMapValue(asm.R1, lost.FD(), 0),
			asm.Mov.Imm(asm.R2, 1),
			asm.StoreXAdd(asm.R1, asm.R2, asm.DWord),
			asm.Mov.Imm(asm.R0, 0).WithSymbol("out"),
			asm.Return(),
		})
}

// describeFolio puts a folio's place and order into the event, as folio_order in include/linux/mm.h reads it.
func (a *assembler) describeFolio(folio asm.Register) asm.Instructions {
	return slices.Concat(
		a.read(folio, "folio", "index"), asm.Instructions{put(atPage)},
		a.read(folio, "folio", "flags"), asm.Instructions{
			asm.RSh.Imm(asm.R0, a.Constant("pageflags", "PG_head")),
			asm.And.Imm(asm.R0, 1),
			asm.JEq.Imm(asm.R0, 0, "order"),
		},
		a.read(folio, "folio", "_flags_1"),
		asm.Instructions{asm.And.Imm(asm.R0, 0xff), put(atOrder).WithSymbol("order")})
}

// put stores R0 in the event.
func put(at int16) asm.Instruction { return asm.StoreMem(asm.RFP, onStack+at, asm.R0, asm.DWord) }

// mapAnd makes a map and a place on the stack the first arguments of a call.
func mapAnd(m *ebpf.Map, at int32) asm.Instructions {
	return asm.Instructions{asm.LoadMapPtr(asm.R1, m.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, at)}
}

// read loads a field of the struct that a register points to into R0.
func (a *assembler) read(from asm.Register, structure, field string) asm.Instructions {
	return a.Read(from, structure, field, scratch)
}
