// Package suites runs programs that check themselves as workloads: stress-ng, and the regression tests of CPython and
// PostgreSQL. Each is moved, rolled back and protected, and must end as an undisturbed twin does. See
// docs/testing.md.
package suites
