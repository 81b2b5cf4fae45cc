//go:build !amd64

package image

func cpuid(uint32, uint32) (eax, ebx, ecx uint32) { return 0, 0, 0 }

func enabled() uint32 { return 0 }
