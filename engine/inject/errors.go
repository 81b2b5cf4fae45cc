package inject

import "errors"

// Errors of an injection, possibly wrapped. After any of them except ErrEnded, the process is known to be unchanged.
var (
	ErrMachine = errors.New("system calls cannot be made in other processes on this machine: only x86-64 and arm64 are supported")
	ErrForeign = errors.New("it is not a 64-bit program")
	ErrSeccomp = errors.New("it has a seccomp filter and this process may not suspend it (CAP_SYS_ADMIN)")
	ErrTrapped = errors.New("it has its system calls dispatched to itself (PR_SET_SYSCALL_USER_DISPATCH)")
	ErrStuck   = errors.New("none of its threads could be stopped")
	ErrEntry   = errors.New("there is no system call instruction in its code")
	ErrTaken   = errors.New("another of its threads has closed or replaced the userfaultfd")
	ErrEnded   = errors.New("it has ended or hung during the injection")
)
