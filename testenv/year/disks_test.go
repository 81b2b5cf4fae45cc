package year

import (
	"drover/testenv/host/disk"
)

// mountDisks moves the worker's state and the volumes of runs to their disks, also for later boots. It keeps the test
// bed's disks for containers mounted through a soft reboot: no fstab would mount them again.
const mountDisks = `systemctl stop drover-worker
mount /var/disk-state /mnt; cp -a /var/lib/drover/. /mnt; umount /mnt; rm -r /var/lib/drover; mkdir -p /var/lib/drover /srv
printf '/var/disk-state /var/lib/drover ext4\n/var/disk-data /srv ext4\n' >> /etc/fstab
mount /var/lib/drover; mount /srv; rmdir /var/lib/drover/lost+found /srv/lost+found
for dir in containers docker containerd; do
	d=/etc/systemd/system/var-lib-$dir.mount.d; mkdir -p $d; printf '[Unit]\nDefaultDependencies=no\n' > $d/stay.conf
done
`

func (w *world) plugDisks(m *machine) error {
	m.disks = map[string]*disk.Small{}
	// The last point of each of a container's recent trees is a whole copy with its image, and stays for a day.
	for name, size := range map[string]int64{"state": 1536 << 20, "data": 512 << 20} {
		d, err := disk.NewSmall(w.ctx, size)
		if err != nil {
			return err
		}
		m.disks[name], w.devices = d, append(w.devices, d)
		if err := d.Plug(m.Host, "/var/disk-"+name); err != nil {
			return err
		}
	}
	return nil
}

// fullDisk takes all the room on a worker's disks. Other events may strike the host meanwhile.
func (w *world) fullDisk(args []string) {
	m := w.machine(args[0])
	w.intents.add(struck, m.Name)
	w.ever.add(filled, "disks")
	for name, d := range m.disks {
		if args[1] != name && args[1] != "both" {
			continue
		}
		filler, err := d.Fill()
		if w.must(err); err != nil {
			return
		}
		w.trace.note("the %s disk of %s is full", name, m.Name)
		defer w.trace.note("the %s disk of %s has room", name, m.Name)
		defer filler.Close()
	}
	w.lasts(args)
}
