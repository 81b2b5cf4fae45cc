package servers

import (
	"encoding/binary"
	"runtime"
	"slices"

	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// The programs' stack.
const (
	attemptAt = -120 // an attemptKey
	isUnixAt  = attemptAt + 8
	addressAt = attemptAt + 12
	groupAt   = attemptAt - 128 // a groupKey; before that, a copy of a sun_path
	scratch   = groupAt - 8
)

// Offsets in struct bpf_sock_addr (include/uapi/linux/bpf.h).
const userIP4, userIP6, userPort, socketType = 4, 8, 24, 32

// The values in the map of attempts.
const (
	passed uint32 = iota
	refused
)

// maxDepth is the depth of the deepest cgroup whose processes are seen.
const maxDepth = 16

// assembler writes programs for the running kernel.
type assembler struct {
	*bpf.KernelTypes
	connectMaps
	rootID uint64 // of the cgroup from which depths count
}

func point(r asm.Register, at int32) asm.Instructions {
	return asm.Instructions{asm.Mov.Reg(r, asm.RFP), asm.Add.Imm(r, at)}
}

// zero clears a part of the stack.
func zero(from, to int16) asm.Instructions {
	code := asm.Instructions{asm.Mov.Imm(asm.R0, 0)}
	for at := from; at < to; at += 8 {
		code = append(code, asm.StoreMem(asm.RFP, at, asm.R0, asm.DWord))
	}
	return code
}

func label(name string) asm.Instructions {
	return asm.Instructions{asm.Mov.Imm(asm.R0, 0).WithSymbol(name)}
}

// begin saves the context in R6, and passes datagram sockets.
func begin() asm.Instructions {
	return slices.Concat(asm.Instructions{
		asm.Mov.Reg(asm.R6, asm.R1), asm.LoadMem(asm.R0, asm.R6, socketType, asm.Word), asm.JEq.Imm(asm.R0, unix.SOCK_DGRAM, "pass"),
	}, zero(attemptAt, 0))
}

// ipv4Mapped is the third word of an IPv6 address that stands for an IPv4 one.
var ipv4Mapped = int32(binary.NativeEndian.Uint32([]byte{0, 0, 0xff, 0xff}))

// inetKey completes the key from the third and fourth word of an IPv6 address, in R7 and R8, unless that is not local.
func inetKey() asm.Instructions {
	return asm.Instructions{
		asm.StoreMem(asm.RFP, addressAt+8, asm.R7, asm.Word), asm.StoreMem(asm.RFP, addressAt+12, asm.R8, asm.Word),
		asm.JEq.Imm32(asm.R7, 0, "local"), asm.JEq.Imm32(asm.R8, 0, "local"),
		asm.HostTo(asm.BE, asm.R8, asm.Word), asm.RSh.Imm(asm.R8, 24), asm.JNE.Imm(asm.R8, 127, "pass"),
		asm.LoadMem(asm.R0, asm.R6, userPort, asm.Word).WithSymbol("local"), asm.StoreMem(asm.RFP, addressAt+portAt, asm.R0, asm.Half),
	}
}

func connect4() asm.Instructions {
	return slices.Concat(begin(), asm.Instructions{asm.Mov.Imm(asm.R7, ipv4Mapped), asm.LoadMem(asm.R8, asm.R6, userIP4, asm.Word)}, inetKey())
}

func connect6() asm.Instructions {
	return slices.Concat(begin(), asm.Instructions{
		asm.LoadMem(asm.R0, asm.R6, userIP6, asm.Word), asm.JNE.Imm(asm.R0, 0, "pass"),
		asm.LoadMem(asm.R0, asm.R6, userIP6+4, asm.Word), asm.JNE.Imm(asm.R0, 0, "pass"),
		asm.LoadMem(asm.R7, asm.R6, userIP6+8, asm.Word), asm.LoadMem(asm.R8, asm.R6, userIP6+12, asm.Word),
	}, inetKey())
}

// unixKey completes the key from the struct sockaddr_un at R7, whose length is in R8. A path need not end with a zero, and
// may be followed by anything.
func unixKey() asm.Instructions {
	const familySize = 2
	return slices.Concat(
		asm.Instructions{
			asm.JLE.Imm(asm.R8, familySize, "pass"), asm.JGT.Imm(asm.R8, familySize+addressSize, "pass"),
			asm.Sub.Imm(asm.R8, familySize), asm.Add.Imm(asm.R7, familySize), asm.StoreImm(asm.RFP, isUnixAt, 1, asm.Word),
		},
		zero(groupAt, attemptAt),
		point(asm.R1, groupAt), asm.Instructions{
			asm.Mov.Reg(asm.R2, asm.R8), asm.Mov.Reg(asm.R3, asm.R7), asm.FnProbeReadKernel.Call(),
			asm.LoadMem(asm.R9, asm.RFP, groupAt, asm.Byte),
		},
		point(asm.R1, addressAt), point(asm.R3, groupAt), asm.Instructions{
			asm.Mov.Imm(asm.R2, addressSize), asm.JEq.Imm(asm.R9, 0, "abstract"),
			asm.FnProbeReadKernelStr.Call(), asm.Ja.Label("copied"),
			asm.FnProbeReadKernel.Call().WithSymbol("abstract"),
		},
		label("copied"))
}

// connectUnix reads the address from the kernel's form of the context, because the public one lacks it.
func (a assembler) connectUnix() asm.Instructions {
	return slices.Concat(begin(),
		a.Read(asm.R6, "bpf_sock_addr_kern", "uaddr", scratch), asm.Instructions{asm.Mov.Reg(asm.R7, asm.R0)},
		a.Read(asm.R6, "bpf_sock_addr_kern", "uaddrlen", scratch), asm.Instructions{asm.Mov.Reg(asm.R8, asm.R0)},
		unixKey())
}

// probeUnix reads the address from the second and third argument of unix_stream_connect.
func (a assembler) probeUnix() asm.Instructions {
	var second, third int32 = 8, 16
	if runtime.GOARCH == "amd64" {
		second, third = a.Offset("pt_regs", "si"), a.Offset("pt_regs", "dx")
	}
	return slices.Concat(asm.Instructions{
		asm.LoadMem(asm.R7, asm.R1, int16(second), asm.DWord), asm.LoadMem(asm.R8, asm.R1, int16(third), asm.DWord),
		asm.Mov.Reg32(asm.R8, asm.R8),
	}, zero(attemptAt, 0), unixKey())
}

// findClient puts the id of the calling process's client into the key, or passes. It goes up the cgroups twice: to count
// their depth, and to look each one up.
func (a assembler) findClient() asm.Instructions {
	const own, node, depth = asm.R7, asm.R8, asm.R9
	follow := func(structure, field string) asm.Instructions { return a.Read(asm.R0, structure, field, scratch) }
	up := append(bpf.Load(node, a.Offset("kernfs_node", "__parent", "parent"), asm.DWord, scratch), asm.Mov.Reg(node, asm.R0))
	return slices.Concat(
		asm.Instructions{asm.FnGetCurrentTask.Call()},
		follow("task_struct", "cgroups"), follow("css_set", "dfl_cgrp"), follow("cgroup", "kn"),
		asm.Instructions{asm.Mov.Reg(own, asm.R0), asm.Mov.Reg(node, asm.R0), asm.Mov.Imm(depth, 0)},

		label("count"), a.Read(node, "kernfs_node", "id", scratch),
		asm.Instructions{
			asm.LoadImm(asm.R1, int64(a.rootID), asm.DWord), asm.JEq.Reg(asm.R0, asm.R1, "counted"),
			asm.Add.Imm(depth, 1), asm.JGT.Imm(depth, maxDepth, "pass"),
		},
		up, asm.Instructions{asm.Ja.Label("count"), asm.Mov.Reg(node, own).WithSymbol("counted")},

		asm.Instructions{asm.JEq.Imm(depth, 0, "pass").WithSymbol("look")},
		zero(groupAt, attemptAt), asm.Instructions{asm.StoreMem(asm.RFP, groupAt, depth, asm.Word)},
		a.Read(node, "kernfs_node", "name", scratch), asm.Instructions{asm.Mov.Reg(asm.R3, asm.R0)},
		point(asm.R1, groupAt+4), asm.Instructions{asm.Mov.Imm(asm.R2, nameSize), asm.FnProbeReadKernelStr.Call()},
		point(asm.R2, groupAt), asm.Instructions{asm.LoadMapPtr(asm.R1, a.groups.FD()), asm.FnMapLookupElem.Call(), asm.JNE.Imm(asm.R0, 0, "found")},
		up, asm.Instructions{asm.Sub.Imm(depth, 1), asm.Ja.Label("look")},

		asm.Instructions{asm.LoadMem(asm.R0, asm.R0, 0, asm.DWord).WithSymbol("found"), asm.StoreMem(asm.RFP, attemptAt, asm.R0, asm.DWord)})
}

// program returns a whole program from the part that builds the address. refusal is what it does with a barred attempt.
func (a assembler) program(address, refusal asm.Instructions, passValue int32) asm.Instructions {
	const verdict = asm.R7
	return slices.Concat(address, a.findClient(),
		point(asm.R2, attemptAt), asm.Instructions{
			asm.LoadMapPtr(asm.R1, a.barred.FD()), asm.FnMapLookupElem.Call(),
			asm.Mov.Imm(verdict, int32(passed)), asm.JEq.Imm(asm.R0, 0, "judged"), asm.Mov.Imm(verdict, int32(refused)),
		},
		label("judged"), point(asm.R2, attemptAt), asm.Instructions{ // a lookup takes no lock
			asm.LoadMapPtr(asm.R1, a.attempts.FD()), asm.FnMapLookupElem.Call(), asm.JEq.Imm(asm.R0, 0, "note"),
			asm.JEq.Imm(verdict, int32(passed), "pass"),
			asm.StoreMem(asm.RFP, scratch, verdict, asm.Word).WithSymbol("note"),
		},
		point(asm.R2, attemptAt), point(asm.R3, scratch), asm.Instructions{
			asm.LoadMapPtr(asm.R1, a.attempts.FD()), asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call(),
			asm.JEq.Imm(verdict, int32(passed), "pass"),
		},
		refusal,
		asm.Instructions{asm.Mov.Imm(asm.R0, passValue).WithSymbol("pass"), asm.Return()})
}

// The ways to refuse. Before Linux 6.1 a program cannot choose the error, which is then EPERM.
var (
	denied      = asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()}
	asIfNobodys = slices.Concat(asm.Instructions{asm.Mov.Imm(asm.R1, -int32(unix.ECONNREFUSED)), asm.FnSetRetval.Call()}, denied)
)
