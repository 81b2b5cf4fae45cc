package workload

// JoinedFile is an empty file that `drover join` leaves in the state directory of a worker that gets a new key. The
// worker's next start removes it.
const JoinedFile = "joined"
