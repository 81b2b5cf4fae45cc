package year

// bareHost begins without the units and the program of the workloads, and gets them only from drover prepare. The last
// release lacks that verb, so a year that begins under it has no bare host.
const bareHost = "gamma"

// strip makes bareHost bare.
func (w *world) strip() error {
	if w.old {
		return nil
	}
	script := "cd /etc/systemd/system\n"
	for _, d := range definitions {
		if d.kind == unit {
			script += "rm " + d.name + ".service\n"
		}
	}
	if definitions[0].home != bareHost { // else no workload could bring the program in time
		script += "rm " + ledger + "\n"
	}
	_, err := w.machine(bareHost).sh(w.ctx, script+"systemctl daemon-reload")
	return err
}

func (w *world) prepareBare(d definition) {
	if !w.old {
		w.insist("prepare "+bareHost+" for "+d.name, func() bool { return w.do("prepare", bareHost, d.name).ok() })
	}
}
