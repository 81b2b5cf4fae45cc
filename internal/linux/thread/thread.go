// Package thread runs code that changes its OS thread irreversibly, for example by entering a namespace.
package thread

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// Doomed runs steps in order, until one fails, on a thread that exits afterwards. It avoids the main thread, which Go
// parks forever instead of ending it. The whole process would then appear to have that thread's state, such as a seccomp
// filter or a tree's network namespace.
func Doomed(steps ...func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread exits with the goroutine
		if unix.Gettid() == unix.Getpid() {
			defer runtime.UnlockOSThread()
			done <- Doomed(steps...) // runs on another thread, since this goroutine occupies the main one
			return
		}
		for _, step := range steps {
			if err := step(); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	return <-done
}
