package main

import (
	"errors"
	"io/fs"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/pflag"
)

// daemonFile returns the path of a daemon's configuration: --config, the standard file if it exists, or "".
func (a *app) daemonFile(standard string) string {
	if a.config != "" {
		return a.config
	}
	if there(standard) {
		return standard
	}
	return ""
}

func there(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, fs.ErrNotExist)
}

// loadIfThere reads a configuration, or gives the defaults if there is no such file.
func loadIfThere[T any](file string, load func(string, *pflag.FlagSet) (T, error)) (T, error) {
	if !there(file) {
		file = ""
	}
	return load(file, nil)
}

// ready notifies systemd, if it expects that, that the daemon is serving. If that fails, systemd reports it itself.
func ready() { _, _ = daemon.SdNotify(false, daemon.SdNotifyReady) }

// stopping notifies systemd that the daemon is shutting down.
func stopping() { _, _ = daemon.SdNotify(false, daemon.SdNotifyStopping) }
