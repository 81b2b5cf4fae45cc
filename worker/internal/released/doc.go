// Package released holds frozen copies of released interfaces, and the adapters between them and the live ones. Only the
// public packages import it. Start with tree.go.
package released
