package doctor

// The code in memory*.go checks how much memory a tree needs (size.go), whether it uses kinds of mapping that older kernels
// lack (features.go), and whether its address space is too large for CRIU (reservations.go). Start with size.go.
