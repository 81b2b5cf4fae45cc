package resources

import (
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// NoteData records which directories have the data of a place's volumes now.
func NoteData(p *records.Place) {
	if len(p.Volumes) == 0 {
		return
	}
	table, _ := mounts.Own() // without it, CheckData checks less
	p.Volumes = slices.Clone(p.Volumes)
	for i := range p.Volumes {
		p.Volumes[i].NoteData(table)
	}
}

// CheckData fails with errs.Refused if r's next tree would start without the data that its last one had on this host.
func CheckData(r records.Record) error {
	for _, v := range r.Place.Volumes {
		if err := checkData(r.Spec, v); err != nil {
			return err
		}
	}
	return nil
}

func checkData(s workload.Spec, v volumes.Volume) error {
	if !slices.Contains(s.Carried(), v.Host) || v.IsDataInPlace() {
		return nil
	}
	if err := fstab.Check(v.Host); err != nil { // what lies below the mount point may be older data
		return errs.Wrap(err, "its volume %s is not the directory that had its data", v.Host)
	}
	if isManagers(s, v) {
		return nil
	}
	return v.CheckData()
}

// isManagers reports whether a volume is one that a container's manager removes and makes anew when its user says so.
func isManagers(s workload.Spec, v volumes.Volume) bool { return v.Found && s.IsContainer() }

// DataDirs lists what systemd has to check before it starts r's unit.
func DataDirs(r records.Record) (all []supervisor.DataDir) {
	for _, v := range r.Place.Volumes {
		if id := v.DataIdentity(); r.Listed() && !id.IsZero() && !isManagers(r.Spec, v) {
			all = append(all, supervisor.DataDir{Path: v.Host, Mount: v.On, Born: id.Born, Inode: id.Inode})
		}
	}
	return all
}

// renewData returns a volume's record for a new tree, in which a directory that has replaced its own counts as its data.
func renewData(s workload.Spec, v volumes.Volume) volumes.Volume {
	if !v.IsDataInPlace() && checkData(s, v) == nil {
		table, _ := mounts.Own() // without it, the record stays as it is
		v.NoteData(table)
	}
	return v
}
