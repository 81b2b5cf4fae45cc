// Package settings carries what was set on a tree from outside and CRIU does not restore: the limits and weights of its
// cgroup, and its threads' processors and I/O priorities. It also makes sure of scheduling priorities and OOM scores,
// which CRIU restores in part and without a word if it fails.
//
// Read takes them from a frozen tree, and Settings.Save puts them among the images, so that they travel with every
// move, checkpoint and restore point. Load and Settings.Apply give them to the rebuilt tree before it runs.
//
// Start at settings.go.
package settings
