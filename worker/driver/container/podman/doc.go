// Package podman implements manager.Manager for root's podman, through its command line. A move uses podman's own
// checkpoint and restore commands, with drover in the place of CRIU (shim.go in package manager), so a container keeps
// its id.
//
// podman.go runs podman's commands. source.go and target.go check a move, and move.go carries it out.
//
// # How a container of podman moves
//
// podman recognizes a container only if conmon is the tree's parent, so the target's podman must perform the restore.
// drover puts itself first in the runtime's PATH as criu: the CRIU shim.
//
//  1. The source sends the image. Both hosts disarm the unit, and starts are blocked.
//  2. Rounds copy memory and files. The target keeps the writable layer next to podman's storage.
//  3. The source runs `podman container checkpoint --export`. The CRIU shim reports success without dumping, which yields
//     podman's metadata.
//  4. The target runs `podman container restore --import`, which creates the container, its network and conmon. The CRIU
//     shim starts CRIU for the keeper and waits.
//  5. After at least one more round, the keepers dump and rebuild the tree. The layer is renamed into place.
//  6. On COMMIT the CRIU shim reports the tree to the runtime. Probation lasts until podman has recorded it.
//  7. The source runs `podman rm`. The target restores the restart policy, and the unit takes over conmon.
//
// On a rollback the CRIU shim fails, and the target runs `podman rm`. The same happens if podman, conmon, the runtime or
// the CRIU shim dies before podman has recorded the container. The runtime's own requests never reach CRIU. The doctor
// refuses a container whose conmon has died.
//
// If `podman start` or `podman stop` is killed halfway, podman may not know that its container runs. drover counts it as
// running, and refuses to move it until it is restarted. drover never interrupts these commands itself.
//
// From step 4 until the verdict, podman holds the container's lock, and `podman ps` on the target waits. After 240 s
// podman gives up and the move is rolled back.
//
// docker's placeholder ([drover/worker/driver/container/docker]) would not do for podman. The container would lose its
// ID, and the placeholder does not work with crun.
package podman
