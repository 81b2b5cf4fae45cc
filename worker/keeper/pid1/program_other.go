//go:build !amd64 && !arm64

package pid1

// Program returns nil: there is no program for this machine.
func Program() []byte { return nil }
