// Package engine runs the suite of testenv/enginetest against drover/engine/criu on a test host.
//
// The test binary builds a static copy of itself and runs it on the host (inside_test.go). The trees that it dumps are
// the same binary under another name (victim_test.go), never the machine's own processes. bench_test.go has the
// measurements for the documentation.
package engine
