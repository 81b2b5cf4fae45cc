package health

// The code in decide*.go summarises the fleet for views: short rows, totals, and the reasons that count as problems. It is
// pure. It creates no reasons, and only grades their severity.
//
// Start at fleet.go, then severity.go.
