// Package programs tests drover end to end with real-world programs on test hosts. It changes a cluster only by drover's
// commands. Start with bed_test.go; shared_test.go lists the short tests that share a cluster.
package programs
