// Package transfertest supports tests of the transport and the code above it.
//
// Start with Network, which joins hosts by in-memory connections that can be delayed, cut, healed and reset. It works
// in real time and in a testing/synctest bubble.
package transfertest
