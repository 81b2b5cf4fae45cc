package keeper

import (
	"fmt"
	"os"
	"strings"
)

// scarceSpare is how many bytes should remain available after filling.
const scarceSpare = 512 << 20

// scarce reports whether the host would be short of memory after filling left more bytes. If that is unknown, it
// returns true.
func scarce(left uint64) bool {
	info, err := os.ReadFile("/proc/meminfo") // proc_meminfo(5)
	if err != nil {
		return true
	}
	_, rest, _ := strings.Cut(string(info), "MemAvailable:")
	var kib uint64
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		return true
	}
	return kib<<10 < left+scarceSpare
}
