package api

import (
	"drover/internal/model/routes"
)

// PassingQuery says what Calls.Passing does besides counting.
type PassingQuery struct {
	List   bool `json:"list,omitempty"`   // name each connection
	Forget bool `json:"forget,omitempty"` // stop translating them
}

// connectionsCall is the body of Calls.Reset and Calls.Connected.
type connectionsCall struct {
	Workload    string              `json:"workload"`
	Connections []routes.Connection `json:"connections"`
}
