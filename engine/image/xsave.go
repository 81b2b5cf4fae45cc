package image

import "sync"

// This file describes the area in which x86-64 saves a thread's floating-point and vector registers. It is what ptrace
// reads and writes as NT_X86_XSTATE. The positions of its later components differ between processors.

// The fixed parts of an area: the registers of x87 and SSE, and the header, whose first word has a bit for each component
// that is not in its initial state.
const (
	LegacySize = 512
	headerSize = 64
)

// XSaveComponent is the place of one group of registers in an area.
type XSaveComponent struct{ Offset, Size int }

// XSaveLayout is that of this host's areas.
type XSaveLayout struct {
	// Components has the groups from AVX to the protection keys, by their bits in the header. Those that the host lacks
	// have the size 0.
	Components [10]XSaveComponent
	Used       int // bytes, up to the end of the last of Components
	Size       int // of the whole area; 0 if this host has none
}

// XSaveHere returns this host's XSaveLayout.
var XSaveHere = sync.OnceValue(func() (l XSaveLayout) {
	const features, osXsave, xstate = 1, 1 << 27, 0xd // leaves of CPUID
	if _, _, ecx := cpuid(features, 0); ecx&osXsave == 0 {
		return l
	}
	_, size, _ := cpuid(xstate, 0)
	l.Size, l.Used = int(size), LegacySize+headerSize
	for bit := 2; bit < len(l.Components); bit++ {
		if size, offset, _ := cpuid(xstate, uint32(bit)); enabled()&(1<<bit) != 0 {
			l.Components[bit] = XSaveComponent{int(offset), int(size)}
			l.Used = max(l.Used, int(offset+size))
		}
	}
	return l
})
