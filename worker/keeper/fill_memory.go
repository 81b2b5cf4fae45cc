package keeper

import "drover/internal/linux/proc"

// scarceSpare is how many bytes should remain available after filling.
const scarceSpare = 512 << 20

// scarce reports whether the host would be short of memory once the filler has put the remaining bytes, left, in place.
// It returns true if the available memory is unknown.
func scarce(left uint64) bool {
	info, _ := proc.HostMemory()
	return uint64(info.Bytes("MemAvailable")) < left+scarceSpare
}
