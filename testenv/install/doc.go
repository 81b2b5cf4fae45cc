// Package install tests the Debian package by following the manual and the README on clean hosts with systemd.
package install
