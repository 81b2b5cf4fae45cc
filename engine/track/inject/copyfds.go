package inject

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"
)

// fdSource names the descriptors FDs of a source process. From is the number of a pidfd for the source in the process
// that copies them.
type fdSource struct {
	From int   `json:"from"`
	FDs  []int `json:"fds"`
}

// maxFDsPerRequest is how many descriptors fit into one message.
const maxFDsPerRequest = 512

// Borrow makes process pid copy the descriptors fds of another process with pidfd_getfd(2), and returns the numbers of
// the copies. from is the number, in process pid, of a pidfd for the other process.
func (i *Injector) Borrow(ctx context.Context, pid, pidfd, from int, fds []int) (numbers []int, err error) {
	for some := range slices.Chunk(fds, maxFDsPerRequest) {
		a, _, err := i.ask(ctx, request{Pid: pid, CopyFDs: &fdSource{from, some}}, pidfd)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, a.Numbers...)
	}
	return numbers, nil
}

func copyFDs(ctx context.Context, pid, pidfd int, l fdSource, a *answer) error {
	return inThread(ctx, pid, pidfd, func(t *thread) error {
		a.Numbers = nil
		for _, fd := range l.FDs {
			number, err := t.call(unix.SYS_PIDFD_GETFD, uint64(l.From), uint64(fd), 0)
			if err != nil {
				return err
			}
			a.Numbers = append(a.Numbers, int(number))
		}
		return nil
	}, &a.Stopped)
}
