package inject

import (
	"context"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/internal/linux/proc"
)

// disarm applies conns.Disarm to epoll files of a process.
func disarm(pid, order int) error {
	var epolls []image.Epoll
	if err := readJSON(order, &epolls); err != nil {
		return err
	}
	if most := proc.MostFiles(pid) - 2; proc.AboutDescriptors(pid) > most { // the runner needs a pair of sockets
		if open, err := proc.DescriptorNames(pid); err != nil || len(open) > most {
			return err
		}
	}
	return inRestored(pid, func(r *runner) error {
		for _, e := range epolls {
			if err := conns.Disarm(pid, r, e); err != nil {
				return err
			}
		}
		return nil
	})
}

// Disarm disarms the one-shot entries that had fired, in epoll files of a process that CRIU is still restoring. After an
// error the tree must be killed.
func (i *Injector) Disarm(ctx context.Context, pid int, epolls []image.Epoll) error {
	file, err := jsonFile(epolls)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Pid: pid, Disarm: true}, int(file.Fd()))
	return err
}
