//go:build !halts

package move

import "drover/worker/move/rules"

// halt does nothing, except in workers built for the chaos tests; see halt.go.
func (*session) halt(rules.Op) {}
