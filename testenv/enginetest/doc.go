// Package enginetest tests an engine.Engine against its contract. testenv/engine runs it with CRIU and real trees.
//
// Each test checks one statement of engine/engine.go. Start with Run; the caller supplies a Ground.
package enginetest
