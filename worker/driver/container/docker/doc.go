// Package docker implements manager.Manager for root's dockerd, through its HTTP API. dockerd chooses the ids, so a
// container gets a new id on each host.
//
// docker.go inspects, starts and stops containers. source.go and target.go check a move, and move.go carries it out.
//
// # How a container of docker moves
//
// containerd's shim learns a container's pid when runc has created it, and waits for that pid ever after. So the
// target's docker creates the container with a first process that never runs, the placeholder, and CRIU restores the
// tree at that pid.
//
//  1. The source sends the image. Its restart policy is switched off, and starts are blocked.
//  2. Rounds copy memory and files. The target keeps the writable layer next to docker's.
//  3. The target creates the container from the source's `docker inspect`, gives it the log, and starts it. drover's
//     runtime lets runc make the placeholder below a helper process, the subreaper, and reports a start. docker sets
//     the network up.
//  4. After at least one more round, the keepers dump and rebuild the tree. The layer is renamed into place. The
//     subreaper frees the placeholder's pid, and drover adds it to the clone3 with which CRIU makes the first process.
//  5. On COMMIT the subreaper tells runc the tree's start time and exits, and the tree falls to the shim. `docker exec`
//     waits until then. Probation lasts until docker answers for the tree.
//  6. The source removes its container. The target restores the restart policy.
//
// On a rollback the shim sees the pid exit with 137, and the target removes the container. The same happens if the shim
// or the subreaper dies before the verdict. drover counts a container as running only if its process is in its cgroup.
//
// A container that joins another's network is created after that one's placeholder has started, and before CRIU ends
// it. In a cold move, that placeholder is started once more for it. compose hashes such a service with the other
// container's id, so the target computes the label anew, from the text that the source has found to match the old one.
package docker
