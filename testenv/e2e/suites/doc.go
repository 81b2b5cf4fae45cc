// Package suites runs programs that check themselves as workloads: stress-ng, and the regression tests of CPython and
// PostgreSQL. Each is moved, rolled back and protected, and must end as its twin does, which runs at the same time and
// is left alone. The tests need root, and install the programs from Debian on first use.
//
//	make soak JOB=suites                                     # all of them
//	make soak JOB=suites ARGS='-suites python'               # one suite
//	make soak JOB=suites ARGS='-suites pipe,test_signal'     # single programs
//	make soak JOB=suites ARGS='-lanes 1'                     # one at a time, instead of four
//
// There are three suites:
//
//   - stress-ng has 87 runs of single stressors, such as vm, sigq and epoll-ipv4, with --verify. Any warning is a
//     failure.
//   - python has 18 modules of CPython's regression tests, such as test_signal. Each test's result is checked.
//   - postgresql is pg_regress, with the parallel schedule from Debian's source package. Each test's output is checked,
//     and then pg_amcheck and pg_checksums run.
//
// Without -suites, the test runs the next two stressors, which its seed chooses. No program runs as root, and each has
// a network of its own without a gateway.
//
// # What a program goes through
//
//  1. A move with `--fill held`.
//  2. A move that is aborted when the target has rebuilt the tree, at a kill point ([drover/testenv/e2e/moves]).
//  3. A move with `--fill running`.
//  4. `drover protect --every 1s`, and a drill of the newest point.
//  5. A move while it is protected, and another point.
//
// A stressor gets 5 % of a CPU, and must use CPU time after each step. It runs until the test interrupts it.
//
// CPython's and PostgreSQL's tests repeat until the steps are done. They stay protected to the end of that pass, and
// are moved or rolled back every few seconds. Every complete pass is compared with the twin's.
//
// # What fails
//
//   - A test that passes in the twin fails, is skipped or does not run.
//   - The program ends early, or makes no progress for three minutes.
//   - The doctor says GO, and the move is rolled back or the drill fails.
//   - The doctor refuses, unless stressorRefusals lists that reason for that program.
//   - No restore point comes for three minutes. One that has to be tried again is only listed.
//   - A test fails in the twin. For CPython that is only listed.
//
// These differences are counted, but are no failure:
//
//   - test_control_and_wait sees an edge-triggered epoll report its edges again.
//   - fwalk meets new inode numbers, or a test times a wall-clock timer by the monotonic clock.
//   - A periodic timerfd has ticked more than once during a pause, as it does during SIGSTOP.
//
// stressorRefusals lists these stressors, because they keep a state that cannot move:
//
//   - clone: a nested user namespace.
//   - pipe: a pipe in packet mode.
//   - sem-sysv: a lock with SEM_UNDO.
//   - sock: a mapped TCP socket.
//   - vm-rw: processes that share their memory without being threads.
//
// The run ends with a table of these counts for each suite, and a line for each program that has something to report.
//
// # Adding a program
//
// Add a stressor to stressorLines, with options that keep it small, or a module to pythonModuleNames. Another set of
// tests needs an extra ([drover/testenv/rootfs]) and a regression: a script, and a function that reads its results.
package suites
