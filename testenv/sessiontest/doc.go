// Package sessiontest models hosts and trees for tests that drive sessions. World knows every copy of every tree and
// detects when two could run at once. Host is a tree.Host whose keepers survive worker restarts. Any step can be made
// to fail or wait by name. No real process, cgroup or network is involved.
//
// Start with NewWorld, World.Host and Host.Run.
package sessiontest
