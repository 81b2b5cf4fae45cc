package image

func cpuid(leaf, subleaf uint32) (eax, ebx, ecx uint32)

// enabled returns the components that the kernel saves for programs (XCR0).
func enabled() uint32
