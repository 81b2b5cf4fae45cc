// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package quarantine forwards to worker/internal/network/quarantine.
//
// Deprecated: drover no longer uses this path.
package quarantine

import "drover/worker/internal/network/quarantine"

const Patience = quarantine.ConfirmTimeout

type (
	Host   = quarantine.Host
	Warden = quarantine.Warden
)

var New = quarantine.New
