package mounts

// The code in inherited*.go makes the host's file systems visible, at their usual paths, to a tree that drover starts. They are
// mounted one by one in the tree's mount namespace when it starts or arrives; the host's later mounts and unmounts do
// not affect it.
//
// CRIU treats them as external (engine.SamePath), so a moved tree sees the new host's file systems instead.
