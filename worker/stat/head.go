package stat

import (
	"io"
	"os"
	"strconv"
)

// headSize holds two arguments of a command line that are paths, and all but the lists at the end of a descriptor's
// fdinfo.
const headSize = 16 << 10

// Head reads the first 16 KiB of a file in /proc/PID. It is for files that a process can make as long as it likes: its
// command line, or the fdinfo of a descriptor with many locks or watches.
func Head(pid int, file string) ([]byte, error) {
	f, err := os.Open("/proc/" + strconv.Itoa(pid) + "/" + file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, headSize))
}
