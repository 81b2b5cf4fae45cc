//go:build !halts

package session

import "drover/worker/session/rules"

// halt does nothing, except in workers built for the chaos tests; see halt.go.
func (*session) halt(rules.Op) {}
