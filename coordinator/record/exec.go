package record

// WorkloadExec puts a command that a person runs in a workload into the audit trail. It changes nothing else.
type WorkloadExec struct {
	Name    string `json:"name"`
	Program string `json:"program"` // without its arguments, which may be secret
}

func (WorkloadExec) kind() Type                     { return TypeWorkloadExec }
func (e WorkloadExec) subject() string              { return e.Program + " in " + e.Name }
func (e WorkloadExec) apply(s *State, _ meta) error { return s.enterable(e.Name) }

// WorkloadCopy puts a copy of files into or out of a workload into the audit trail. It changes nothing else.
type WorkloadCopy struct {
	Name string `json:"name"`
	Path string `json:"path"`
	In   bool   `json:"in,omitempty"`
}

func (WorkloadCopy) kind() Type { return TypeWorkloadCopy }

func (c WorkloadCopy) subject() string {
	if c.In {
		return "to " + c.Name + ":" + c.Path
	}
	return "from " + c.Name + ":" + c.Path
}

func (c WorkloadCopy) apply(s *State, _ meta) error { return s.enterable(c.Name) }

// enterable refuses to enter a workload until it is settled which host keeps it. What a command wrote on the target
// during probation would be lost in a rollback.
func (s *State) enterable(name string) error {
	switch w, ok := s.Workloads[name]; {
	case !ok:
		return unknown("service", name)
	case w.Migration != "":
		return conflict("cannot enter service %s: migration %s is moving it", name, w.Migration).
			WithNext("repeat it after the move: drover watch %s", w.Migration)
	case w.Before != nil:
		return conflict("cannot enter service %s: it is being started", name).WithNext("try again in a moment")
	}
	return nil
}
