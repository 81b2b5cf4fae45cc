package calls

// Registers is the state of an arm64 thread that CRIU loses, on the source when it makes system calls in the thread, and
// on the target because its images lack it.
type Registers struct {
	// VectorLength is that of the thread's SVE registers in bytes, or 0 on a processor without SVE.
	VectorLength uint16 `json:"vector_length,omitempty"`
	// InheritsLength says that the length outlasts execve (PR_SVE_VL_INHERIT).
	InheritsLength bool `json:"inherits_length,omitempty"`
	// Tagging is the thread's setting of PR_SET_TAGGED_ADDR_CTRL.
	Tagging uint64 `json:"tagging,omitempty"`
	// General is the thread's NT_PRSTATUS. It is nil unless the thread has Vectors, or x0 looks like a restart code.
	General []byte `json:"general,omitempty"`
	// Vectors is the thread's NT_ARM_SVE. It is nil if the thread holds nothing beyond the 128 bits that CRIU saves.
	Vectors []byte `json:"vectors,omitempty"`
}
