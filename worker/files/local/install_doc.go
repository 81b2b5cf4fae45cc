package local

// The code in install*.go merges a copy of another host's local files into this host's, so that it can be undone.
//
// The copy is a directory that has each file at its whole path. A Merge compares parts of it with the host, and returns
// the changes. A Journal saves what they replace, and then makes them. Each file is replaced by a rename, so a program
// finds the old one or the new one. Files that are equal are not touched.
//
// Other users may own directories on the way to a file, so no symbolic link is followed in or below a part.
//
// Start with plan.go.
