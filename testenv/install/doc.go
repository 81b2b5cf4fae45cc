// Package install tests the Debian package by following docs/operations.md and docs/recovery.md on clean hosts with systemd.
package install
