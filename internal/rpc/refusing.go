package rpc

import "net/http"

// Refusing is a transport on which every call fails with Err.
type Refusing struct{ Err error }

// RoundTrip implements http.RoundTripper.
func (r Refusing) RoundTrip(*http.Request) (*http.Response, error) { return nil, r.Err }
