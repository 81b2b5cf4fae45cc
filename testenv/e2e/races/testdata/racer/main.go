// Command racer has a data race, and is killed before it can end with the detector's exit code.
package main

import "syscall"

var shared int

func main() {
	done := make(chan struct{})
	go func() {
		shared++
		close(done)
	}()
	shared++
	<-done
	_ = syscall.Kill(syscall.Getpid(), syscall.SIGKILL)
}
