// Package safety states drover's guarantees as functions of observed facts. The observer may be a state machine, the
// simulator or a witness of real hosts. Each function returns nil or describes the violation.
//
// The rules share no logic with the protocol that they check.
package safety
