package keeper

import "drover/internal/linux/proc"

// scarceSpare is how many bytes should remain available after filling.
const scarceSpare = 512 << 20

// scarce reports whether the host would be short of memory after filling left more bytes. If that is unknown, it
// returns true.
func scarce(left uint64) bool {
	info, _ := proc.HostMemory()
	return uint64(info.Bytes("MemAvailable")) < left+scarceSpare
}
