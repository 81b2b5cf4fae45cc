// Package definition describes workloads and groups in a YAML file, and makes a cluster match such a file. The format is
// in docs/services.md.
//
// Start with Read and Plan. Write is the reverse of Read.
package definition

import (
	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

// MaxWorkloads is how many a file can define.
const MaxWorkloads = 10_000

// File is what a file defines, in its order.
type File struct {
	Warnings  []string // about values that may not mean what their writer thinks
	Groups    []Group
	Workloads []Workload
}

// Group is a group's rules. Its members name it themselves.
type Group struct {
	Name string
	api.GroupRules
}

// Workload is one workload's definition. What is nil stays as the cluster has it.
type Workload struct {
	Line int
	Spec workload.Spec
	// Host is where it is created. It does not move a workload that exists.
	Host string
	// HasEnv says that the file gives the environment: Spec.Env, and the present values of KeepEnv.
	HasEnv  bool
	KeepEnv []string
	// HasAccepted says that the file gives Spec.Accepted. Otherwise the decisions that the cluster has stay.
	HasAccepted bool
	// HasVolumes and HasJobs say the same of Spec.Volumes and Spec.Jobs.
	HasVolumes, HasJobs bool
	Labels              labels.Set
	Group               *string
	Protection          *api.Protection
}

// defaults returns the spec that drover run or drover adopt starts from.
func defaults(adopted bool, rootfs string) workload.Spec {
	if adopted {
		return workload.Spec{Kind: workload.Adopt, FindVolumes: true}
	}
	s := workload.Spec{Kind: workload.Run, Init: true, NoIOUring: true, FindVolumes: true}
	if rootfs == "" { // a root file system has its own /tmp and /run
		s.Tmp, s.Run = workload.Own, workload.Hosts
	}
	return s
}
