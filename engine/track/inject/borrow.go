package inject

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"
)

// loan names descriptors of another process. From is a pidfd of that process, which the borrower has.
type loan struct {
	From int   `json:"from"`
	FDs  []int `json:"fds"`
}

// mostBorrowed is how many descriptors fit into one message.
const mostBorrowed = 512

// Borrow makes a process duplicate descriptors of another, of which it has the pidfd from. It returns their numbers.
func (i *Injector) Borrow(ctx context.Context, pid, pidfd, from int, fds []int) (numbers []int, err error) {
	for some := range slices.Chunk(fds, mostBorrowed) {
		a, _, err := i.ask(ctx, request{Pid: pid, Borrow: &loan{from, some}}, pidfd)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, a.Numbers...)
	}
	return numbers, nil
}

func borrow(ctx context.Context, pid, pidfd int, l loan, a *answer) error {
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
