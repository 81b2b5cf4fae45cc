package rpc

// Sealed is embedded in an exported interface to keep other modules from implementing that interface from scratch. It can
// then gain methods without breaking their programs.
type Sealed interface{ sealed() }

// Seal implements Sealed. drover's own implementations of an API embed it. It supplies no call, so the compiler
// reports each one that they lack.
type Seal struct{}

func (Seal) sealed() {}
