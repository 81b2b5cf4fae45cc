package api

// PassingQuery says what Calls.Passing does besides counting.
type PassingQuery struct {
	List   bool `json:"list,omitempty"`   // name each connection
	Forget bool `json:"forget,omitempty"` // stop translating them
}
