// Package tmpfs handles a tree's own tmpfs mounts, such as /dev/shm. Their files move like those of volumes, and CRIU
// treats the mounts as external. Own finds them on the source. On the target a Place recreates them for the engine to
// use in the restore.
//
// Any unusual mount is left to CRIU, which archives it into the images during the freeze.
package tmpfs
