package reason

// waits is the prefix of the codes for waits that end without intervention. All other codes describe a problem.
const waits = "waits-"

// The reason codes. A released code never changes its name or meaning.
const (
	HostSilent        = "host-silent"
	HostDoubled       = "host-doubled"
	HostCordoned      = "host-cordoned"
	WorkloadLost      = "workload-lost"
	WorkloadCrashed   = "workload-crashed"
	WorkloadRestarted = "workload-restarted"
	WorkloadTrouble   = "workload-trouble"
	PointsLate        = "points-late"
	PointsIncomplete  = "points-incomplete"
	PointsRefused     = "points-refused"
	NoHostForPoints   = "no-host-for-points"
	GroupNotApart     = "group-not-apart"
	SetApart          = "set-apart"
	AddressDown       = "address-down"
	SetUnprotected    = "set-unprotected"
	ServiceDown       = "service-down"
	ServiceStopped    = "service-stopped"
	ServiceNotAdopted = "service-not-adopted"
	HostInUse         = "host-in-use"
	ConnectionsPass   = "connections-pass"
	AddressUnsettled  = "address-unsettled"
	ServicesUnmanaged = "services-unmanaged"
	ServicesUnknown   = "services-unknown"
	OffsiteLate       = "offsite-late"
	OffsiteFailing    = "offsite-failing"
	OffsiteDamaged    = "offsite-damaged"
	PointsEvicted     = "points-evicted"
	PointsApart       = "points-apart"
	PointsFull        = "points-full"
	PointsStay        = "points-stay"
	PointsUnexplained = "points-unexplained"
	PointDamaged      = "point-damaged"
	OlderDamaged      = "older-point-damaged"
	PointUnrestorable = "point-unrestorable"
	PointUntried      = "point-untried"
	PointsUnverified  = "points-unverified"
	OutputBlocked     = "output-blocked"

	// Codes that are only displayed; no decision depends on them.
	TreesUnknown       = "trees-unknown"
	RecordBehind       = "record-behind"
	BackupFailed       = "backup-failed"
	HostUnfit          = "host-unfit"
	EngineUntested     = "engine-untested"
	OwnCopy            = "own-copy"
	DataUndecided      = "data-undecided"
	ArrivalFaulty      = "arrival-faulty"
	RepairFailed       = "repair-failed"
	KeeperTooOld       = "keeper-too-old"
	VolumeMissing      = "volume-missing"
	ServerElsewhere    = "server-elsewhere"
	MountPending       = "mount-pending"
	NetworkOverlaps    = "network-overlaps"
	NetworkPlain       = "network-plain"
	CertificateExpires = "certificate-expires"
	WorkloadStopped    = "workload-stopped"
	StartFilesDiffer   = "start-files-differ"
	WorkloadStale      = "workload-stale"
	CopyLeft           = "copy-left"
	DrillFailed        = "drill-failed"
	PointKeyMissing    = "point-key-missing"
	PointKeysAtRisk    = "point-keys-at-risk"
	DiskFull           = "disk-full"
	UpdateUnfinished   = "update-unfinished"
	MoveRefused        = "move-refused"
	BandwidthLimited   = "bandwidth-limited"
	WorkloadThrottled  = "workload-throttled"
	BlackoutTooLong    = "blackout-too-long"

	// Why a maintenance has stopped at a host, has left it out, or waits.
	DrainFailed      = "drain-failed"
	CommandFailed    = "command-failed"
	HostNotBack      = "host-not-back"
	StartFailed      = "start-failed"
	ReturnFailed     = "return-failed"
	HostSkipped      = "host-skipped"
	WaitsForPlan     = "waits-for-plan"
	WaitsForMajority = "waits-for-majority"

	// Leases and automatic recovery.
	LeaseRefused    = "lease-refused"
	LeaseAtRisk     = "lease-at-risk"
	FailoverBlocked = "failover-blocked"
	WaitsForLease   = "waits-for-lease"
	WaitsForExpiry  = "waits-for-expiry"

	// What is wrong with the coordinators.
	CoordinatorSilent = "coordinator-silent"
	NoMajority        = "no-majority"
	OlderRelease      = "older-release"

	// Why a migration was aborted, or its workload given back to the source.
	DeadlinePassed  = "deadline-passed"
	CutOverTooLong  = "cut-over-too-long"
	HostRemoved     = "host-removed"
	HostRebooted    = "host-rebooted"
	HostFailed      = "host-failed"
	VolumeOccupied  = "volume-occupied"
	SessionLost     = "session-lost"
	WorkerRestarted = "worker-restarted"
	CopyDiffers     = "copy-differs"
	HoldBroken      = "hold-broken"
	NeverRan        = "never-ran"
	KilledOnTarget  = "killed-on-target"
	FailedOnTarget  = "failed-on-target"
	AskedFor        = "asked-for"
	VouchedDead     = "vouched-dead"
	Uncoded         = "uncoded"

	// Why a host cannot take a workload.
	AlreadyThere  = "already-there"
	DoctorRefuses = "doctor-refuses"
	EngineDiffers = "engine-differs"
	MemoryShort   = "memory-short"
	NoHostFits    = "no-host-fits"
	NoSuchHost    = "no-such-host"

	// Why a plan does not move a workload.
	NoSuchWorkload    = "no-such-workload"
	WorkloadExited    = "workload-exited"
	WorkloadFenced    = "workload-fenced"
	WorkloadStays     = "workload-stays"
	StaysWithOthers   = "stays-with-others"
	WorkloadElsewhere = "workload-elsewhere"
	PlanStopped       = "plan-stopped"
	PlanCancelled     = "plan-cancelled"
	PlanPaused        = "plan-paused"

	WaitsForHost      = "waits-for-host"
	WaitsForRestart   = "waits-for-restart"
	WaitsForProof     = "waits-for-proof"
	WaitsForDecision  = "waits-for-decision"
	WaitsForMemory    = "waits-for-memory"
	WaitsForFiles     = "waits-for-files"
	WaitsForProbation = "waits-for-probation"
	WaitsForQuiet     = "waits-for-quiet"
	WaitsForJob       = "waits-for-job"
	WaitsForTurn      = "waits-for-turn"
	WaitsForGroup     = "waits-for-group"
	WaitsForSet       = "waits-for-set"
	WaitsForDoctor    = "waits-for-doctor"
	WaitsForMigration = "waits-for-migration"
	WaitsForPoints    = "waits-for-points"
	WaitsToRetry      = "waits-to-retry"
	WaitsForLeader    = "waits-for-leader"
	WaitsForMembers   = "waits-for-members"
	WaitsToStart      = "waits-to-start"
)

// Codes lists every code with what it means.
var Codes = []struct{ Code, Meaning string }{
	{HostSilent, "The coordinators have not heard of the host for five seconds or longer."},
	{HostDoubled, "Two machines speak for the host, one a copy of the other, and neither is believed until one has been alone for a while."},
	{HostCordoned, "Somebody, or a drain, keeps new services and moves off the host."},
	{WorkloadLost, "The service went down with its host, or its host does not have it."},
	{WorkloadTrouble, "The service's host cannot do something for it and keeps trying, or its program has outlived the stop of a cold move."},
	{PointsLate, "The newest restore point of a protected service is older than it should be."},
	{PointsIncomplete, "A recovery would lack something that the service has gained since it was protected, and nobody has accepted that."},
	{PointsRefused, "The host of a protected service cannot take restore points of it."},
	{NoHostForPoints, "Fewer hosts can keep restore points of a protected service than should."},
	{GroupNotApart, "Members of a group share, or would share, a host or a label's value that should keep them apart."},
	{SetApart, "Members of a set live on different hosts, so they may not reach each other."},
	{AddressDown, "The service that has a host's former address is down, and other members of its set depend on that address."},
	{SetUnprotected, "Only some members of a set are protected, or recovered automatically, so a recovery would bring back a part."},
	{ServiceDown, "A service of a compose project has failed, does not start, restarts again and again, or is unhealthy."},
	{ServiceStopped, "A service of a compose project was stopped or removed with docker, or has left the others."},
	{ServiceNotAdopted, "A compose project has a new container that cannot become a member of its set."},
	{HostInUse, "A service, or the only restore point of one, would go down with the host."},
	{ConnectionsPass, "Connections of a service that is elsewhere pass through the host, and would break with it."},
	{AddressUnsettled, "The network outside still delivers an announced address to the host that its service has left."},
	{ServicesUnmanaged, "Services that drover does not manage would go down with the host."},
	{ServicesUnknown, "The host is silent or too old, so the services that drover does not manage there are not known."},
	{PointsFull, "A host that stores restore points has no room for more."},
	{PointsStay, "Restore points stay on a cordoned host, because they cannot go to another."},
	{PointsUnexplained, "A host keeps restore points that belong to no protection in the record."},
	{PointDamaged, "A host's newest restore point of a service is damaged, and cannot be restored."},
	{OlderDamaged, "An older restore point on a host is damaged, or cannot be read."},
	{PointUnrestorable, "A service's newest restore point has failed its trial, so a recovery would have only its files."},
	{PointUntried, "A service's newest restore point has waited a minute for its trial, or cannot have one."},
	{PointsUnverified, "A host has not read a restore point within its verification period."},
	{OutputBlocked, "A service's held output waits for restore points that do not come, so it answers nobody."},
	{OffsiteLate, "The newest off-site point of a service is older than it should be."},
	{OffsiteFailing, "A host cannot copy a service's restore points off-site, or has failed to check them there."},
	{OffsiteDamaged, "An off-site point cannot be read, or may not be restorable."},
	{PointsEvicted, "Within the last day, a host has removed older restore points for want of room."},
	{PointsApart, "Services that should have restore points of the same instants have them of different ones."},

	{HostUnfit, "The host has no CRIU or no kernel that drover can use, so no service can move from or to it."},
	{EngineUntested, "The host's CRIU is newer than those that its release of drover was tested with."},
	{OwnCopy, "A host would start the unit of another host's service at boot, on data of its own."},
	{DataUndecided, "A host with a protected service has data that no service claims and that is too large to come along unasked, so restore points lack it."},
	{ArrivalFaulty, "After a move or a recovery, a service does not serve one of its ports, is not supervised, has a socket or job that is off, or is behind a firewall that shuts its clients out."},
	{RepairFailed, "Something that drover has set up on a host was changed or removed, and its worker cannot put it back."},
	{KeeperTooOld, "A service has a keeper from before 0.4.0, so it gets no live move, checkpoint or new restore point until it restarts."},
	{VolumeMissing, "The directory with a service's data is not in its place, so the service must not start."},
	{ServerElsewhere, "A service tries to reach a local server that is on another host."},
	{MountPending, "A service's data lies where its host is set up to mount a file system, which will hide it."},
	{NetworkOverlaps, "A host has an address or a route in the range of a cluster network."},
	{NetworkPlain, "Networks of an earlier release are not encrypted yet, because a host cannot follow."},
	{CertificateExpires, "A worker or a coordinator could not renew its certificates, which expire within six hours."},
	{WorkloadStopped, "All processes of the service are stopped, and can be continued."},
	{StartFilesDiffer, "A service's code, settings or certificates have not come along, so a restart would read others."},
	{WorkloadStale, "The service maps programs or libraries that its host has replaced, so a patch has not reached it."},
	{CopyLeft, "A host that does not own the service still has a stopped, fenced copy of it."},
	{DrillFailed, "The last drill of a protected service has failed, so a recovery may fail too."},
	{PointKeyMissing, "The record lacks the key of a service's newest restore point, as after a rebuild without the recovery key."},
	{PointKeysAtRisk, "There is only one coordinator, and the recovery key is not known to be elsewhere, so the loss of its machine would make the restore points useless."},
	{DiskFull, "The disk of a worker's or a coordinator's state directory is full, or nearly so."},
	{UpdateUnfinished, "The service cannot move, because its host has taken an update that the leader cannot record."},
	{MoveRefused, "Somebody asked to move the service within the last hour, and that was refused."},
	{BandwidthLimited, "The migration, or its source host, has a bandwidth limit."},
	{WorkloadThrottled, "The migration slows the service down so that copying catches up."},
	{BlackoutTooLong, "The service has moved, and was paused for longer than its budget."},
	{LeaseRefused, "The service's host cannot enforce its lease."},
	{LeaseAtRisk, "The loss of one machine would freeze a service with automatic failover, or keep it from failing over."},
	{FailoverBlocked, "The service is frozen or lost, or about to be, and cannot be recovered automatically yet."},
	{CoordinatorSilent, "A coordinator does not answer."},
	{NoMajority, "Fewer than half of the coordinators answer, or just half, so nothing is decided."},
	{TreesUnknown, "Hosts have services that the record lacks, as after they have joined a new cluster."},
	{RecordBehind, "A host knows of a later move or recovery of a service than the record, so it is neither started nor recovered; or the record lacks a service's network, or gives two services one address or port."},
	{BackupFailed, "A scheduled backup of the record could not be stored on one of its hosts."},
	{OlderRelease, "A coordinator or a host runs an older release, so what is new cannot be used yet."},

	{DeadlinePassed, "The time that was allowed is over."},
	{CutOverTooLong, "The service stood still for longer than the freeze deadline, and there was no verdict."},
	{HostRemoved, "A host that has a part in it was removed from the cluster."},
	{HostRebooted, "A host has rebooted: nothing of the service lives there."},
	{HostFailed, "A host refused its part, or failed at it."},
	{VolumeOccupied, "A new volume of a pod has somebody else's files, and so is not deleted."},
	{SessionLost, "A host answers, and has ended or lost its part of the migration."},
	{WorkerRestarted, "The source's worker was restarted before the target had everything."},
	{CopyDiffers, "What the target has is not what the source sent."},
	{HoldBroken, "Within the last day, something has thawed a move's source, so two copies may have run."},
	{NeverRan, "The target could not let its copy run."},
	{KilledOnTarget, "The service was ended by a signal on the target soon after its move."},
	{FailedOnTarget, "The service ended on the target with an exit code other than 0 soon after its move."},
	{AskedFor, "Somebody, or a plan that was cancelled, asked for it."},
	{VouchedDead, "Somebody has vouched that nothing of the service runs on the target."},
	{Uncoded, "An older release of drover decided it, and recorded only the text."},

	{AlreadyThere, "The service is on that host already."},
	{DoctorRefuses, "The doctor says NO-GO: the host cannot take the service as it is."},
	{EngineDiffers, "The host has an older version of CRIU than the service's host."},
	{MemoryShort, "The host has too little free memory for the service."},
	{NoHostFits, "No host can take the service, each for a reason of its own."},
	{NoSuchHost, "No host of that name is in the cluster."},

	{NoSuchWorkload, "No service of that name is in the cluster, or no longer."},
	{WorkloadCrashed, "The service has crashed, or drover had to kill it, and nothing starts it again."},
	{WorkloadRestarted, "The service has crashed within the last five minutes, and is or was started again."},
	{WaitsForRestart, "The service has ended, and has not started again yet."},
	{WorkloadExited, "The service has ended, so there is nothing to move."},
	{WorkloadFenced, "What the host has of the service is a stopped copy: it lives elsewhere."},
	{WorkloadStays, "The service cannot move, and goes down with its host, as its --fallback says."},
	{StaysWithOthers, "The service stays, because one of its set cannot move, or one that it may need or serve."},
	{WorkloadElsewhere, "Somebody has moved the service to another host meanwhile."},
	{PlanStopped, "The plan stops, or undoes what it did, because one of its moves failed."},
	{PlanCancelled, "Somebody has cancelled the plan."},
	{PlanPaused, "Somebody has paused the plan or the maintenance."},

	{DrainFailed, "A maintenance could not empty the host."},
	{CommandFailed, "The command of a maintenance has failed on the host, or the host has refused it."},
	{HostNotBack, "The host did not end the command, reboot and show a healthy worker in time."},
	{StartFailed, "The host is maintained, and a service that went down with it has not started again."},
	{ReturnFailed, "The host is maintained, and not all of its services could be brought back."},
	{HostSkipped, "A maintenance waits no longer for the host."},

	{WaitsForHost, "A host does not answer, or cannot do its part yet."},
	{WaitsForProof, "It is not known whether the service runs on the target, so the source keeps its copy held."},
	{WaitsForDecision, "The service has ended on the target and could go on at the source, but only a person can say whether it should."},
	{WaitsForMemory, "The service runs on the target, and its memory is still being put in place there."},
	{WaitsForFiles, "The service runs on the target, and its files are still being written to the disks there."},
	{WaitsForProbation, "The service runs on the target, and the source keeps its copy held until that has proved to last."},
	{WaitsForQuiet, "The service would stand still for longer than its move may take, as a rule because it writes so much."},
	{WaitsForJob, "A job of the service is running, and the move does not pause the service before that has ended."},
	{WaitsForTurn, "A plan, a link or the fleet moves only so many services at once, and a host cuts over one at a time."},
	{WaitsForGroup, "As many of the service's group are moving as may at once."},
	{WaitsForSet, "The service moves with others, which have not come as far yet."},
	{WaitsForDoctor, "The doctor is looking whether the service can move."},
	{WaitsForMigration, "Another migration is moving the service."},
	{WaitsForPoints, "Restore points on a cordoned host, or on the target of their service's move, are yet to go to other hosts."},
	{WaitsToRetry, "A move could not begin, or was undone, and is tried again."},
	{WaitsForLeader, "A majority of the coordinators answers, and none of them leads yet."},
	{WaitsForMembers, "A change of the cluster's key would cut some members off if it went on now."},
	{WaitsToStart, "The plan begins at its time, or the maintenance with its window."},
	{WaitsForLease, "The service's host has not confirmed its lease, so it would not be recovered automatically."},
	{WaitsForExpiry, "The service's host does not renew its lease, at whose end it is recovered elsewhere."},
	{WaitsForPlan, "A maintenance waits for the plan that drains its hosts or brings their services back."},
	{WaitsForMajority, "The coordinators would have no majority if the host went down now."},
}
