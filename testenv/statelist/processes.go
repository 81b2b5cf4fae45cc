package statelist

// ofProcesses are the lists of a task, its credentials, its memory, a mapping and a file.
var ofProcesses = []Struct{
	taskStruct, taskFlags, threadInfo, syscallWork, taskExecState, futexSchedData, rseqData, seccomp, nsproxy, fsStruct, filesStruct,
	threadStruct, fpu, signalStruct, sighandStruct,
	cred, lsmBlobs, landlockCred, appArmorTask,
	mmStruct, mmFlags, mmContext, futexMMData, vmAreaStruct, vmFlags,
	file, fownStruct,
}

// Reasons that many groups have.
const (
	byCRIU      = "CRIU"
	byTaskState = "package taskstate"
	bookkeeping = "the kernel's bookkeeping, which it derives from other state or needs only while the task is in the kernel"
	statistics  = "statistics, which start from zero"
	ofHost      = "it belongs to the host's scheduler, memory management or tracers, and affects only speed"
)
