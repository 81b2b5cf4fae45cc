package doctor

// The code in files*.go checks the files that a tree has open or mapped. CRIU reopens them by path, so the target must have an
// equal file unless the move copies it. Source lists the files, and filesTarget compares a host's own with that list. Start
// with source.go, then compare.go.
