package inject

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"
)

// fdSource names descriptors of another process. From is a pidfd of that process, which the borrower has.
type fdSource struct {
	From int   `json:"from"`
	FDs  []int `json:"fds"`
}

// maxFDsPerRequest is how many descriptors fit into one message.
const maxFDsPerRequest = 512

// Borrow makes a process duplicate descriptors of another, of which it has the pidfd from. It returns their numbers.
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
