package calls

import (
	"errors"
	"runtime"
)

// LosesRegisters says that a system call or CRIU loses some of a thread's registers on this architecture.
//
// A system call clears the SVE registers, except for the 128 bits that they share with NEON. glibc's memcpy uses them, and
// would copy nothing with a cleared predicate. CRIU does not save them, nor their length, nor the setting for tagged
// addresses.
const LosesRegisters = runtime.GOARCH == "arm64"

// ErrUnsaved means that a thread has registers that cannot be put back.
var ErrUnsaved = errors.New("a thread uses registers that cannot be saved")
