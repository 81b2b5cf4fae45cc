package leases

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// watchdogSeconds is the timeout that a watchdog is asked for. The coordinators wait twice that long.
const watchdogSeconds = 3

// What is written to a watchdog: anything feeds it, and "V" before the close switches it off.
const feed, magicClose = ".", "V"

// setTimeout asks a watchdog for a timeout, and returns the one that it has then. Tests replace it.
var setTimeout = func(f *os.File, seconds int) (int, error) {
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.WDIOC_SETTIMEOUT, seconds); err != nil && !errors.Is(err, unix.EINVAL) &&
		!errors.Is(err, unix.EOPNOTSUPP) { // with these two errors the device keeps its own timeout
		return 0, err
	}
	has, err := unix.IoctlGetUint32(int(f.Fd()), unix.WDIOC_GETTIMEOUT)
	return int(has), err
}

// openWatchdog starts a watchdog, and returns it with its timeout. For the path "" it returns nil.
func openWatchdog(path string) (*os.File, time.Duration, error) {
	if path == "" {
		return nil, 0, nil
	}
	device, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil, 0, err
	}
	if device == "/dev/watchdog" {
		device += "0"
	}
	if state, _ := os.ReadFile("/sys/class/watchdog/" + filepath.Base(device) + "/nowayout"); strings.HasPrefix(string(state), "1") {
		return nil, 0, errors.New("it cannot be switched off (nowayout), and would reset the machine after the last lease")
	}
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, 0, err
	}
	seconds, err := setTimeout(f, watchdogSeconds)
	switch {
	case errors.Is(err, unix.ENOTTY): // not a watchdog, so nothing may be written to it
		f.Close()
		return nil, 0, errors.New("it is no watchdog")
	case err != nil:
		if strings.HasPrefix(filepath.Base(device), "watchdog") {
			switchOff(f)
		}
		f.Close()
		return nil, 0, err
	}
	return f, time.Duration(seconds) * time.Second, nil
}

// switchOff tells a watchdog to stop when its file is closed. watchdog may be nil.
func switchOff(watchdog *os.File) {
	if watchdog != nil {
		_, _ = watchdog.WriteString(magicClose) // there is no other way to stop it
	}
}
