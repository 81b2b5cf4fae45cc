// Package races tests a whole cluster whose daemons, keepers and commands run with the race detector.
package races
