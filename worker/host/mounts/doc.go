// Package mounts resolves paths to mounts: which file system is at a path, and where in it a file lies, regardless of
// bind mounts. It reads /proc/PID/mountinfo.
//
// The files inherited*.go make the host's file systems visible, at their usual paths, to a tree that drover starts. Those
// are mounted one by one in the tree's mount namespace when it starts or arrives; the host's later mounts and unmounts do
// not affect it.
//
// CRIU treats them as external (engine.SamePath), so a moved tree sees the new host's file systems instead.
package mounts
