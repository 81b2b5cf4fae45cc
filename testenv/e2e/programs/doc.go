// Package programs tests drover end to end with real-world programs on test hosts. It uses only drover's commands. Each
// test file has its own cluster. Start with bed_test.go.
package programs
