package inject

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// askForFile sends a request whose result may be too large for a message, and decodes the result from the file that
// comes with the answer (see inFile).
func (i *Injector) askForFile(ctx context.Context, r request, with int, result any) error {
	_, fd, err := i.ask(ctx, r, with)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return readJSON(fd, result)
}

// askWithFile is askForFile with an order that may be as large.
func (i *Injector) askWithFile(ctx context.Context, r request, order, result any) error {
	file, err := jsonFile(order)
	if err != nil {
		return err
	}
	defer file.Close()
	return i.askForFile(ctx, r, int(file.Fd()), result)
}

// inFile returns the descriptor of a jsonFile with a result, or -1 and an error.
func inFile(result any, err error) (int, error) {
	if err != nil {
		return -1, err
	}
	file, err := jsonFile(result)
	if err != nil {
		return -1, err
	}
	defer file.Close()
	return unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
}

// jsonFile returns a file in memory with a value that may be too large for a message.
func jsonFile(v any) (*os.File, error) {
	file, err := osfile.InMemory("injector")
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(file).Encode(v); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// readJSON reads the value of a jsonFile. The descriptor stays open.
func readJSON(fd int, v any) error {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(own), "injector")
	defer file.Close()
	return json.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)).Decode(v)
}
