// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package session forwards to worker/internal/session.
//
// Deprecated: drover no longer uses this path.
package session

import "drover/worker/internal/session"

type (
	Registry = session.Registry
)
