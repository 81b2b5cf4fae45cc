package criu

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/calls"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// On arm64, CRIU loses some of a thread's registers (see calls.LosesRegisters). A dump reads them before CRIU runs code
// in the tree, adds them to the images, and puts them back when CRIU is done. A restored tree, and one whose dump has
// failed, gets them in the handover.

// registersImage has a list of threadRegisters. CRIU and releases before 0.4.0 ignore it.
const registersImage = "drover-registers.img"

type threadRegisters struct {
	Thread int `json:"thread"` // its id in the images
	calls.Registers
}

// saveRegisters reads from the stopped tree what CRIU is about to lose.
func (d *dump) saveRegisters() error {
	if !calls.LosesRegisters || d.engine.resumer == nil {
		return nil
	}
	const what = "dump pid %d: save the registers that CRIU loses"
	threads, err := d.handover.noted()
	injector := d.handover.Injector()
	if err == nil && injector == nil {
		err = errors.New("the injector has not started")
	}
	if err != nil {
		return errs.WrapAs(errs.Failed, err, what, d.tree.Pid)
	}
	var ids []int
	for _, t := range threads {
		ids = append(ids, d.idForCRIU(t))
	}
	saved, err := injector.SaveRegisters(context.Background(), d.s.cmd.Process.Pid, ids)
	if errors.Is(err, calls.ErrUnsaved) {
		return errs.New(errs.Refused, "dump pid %d: %w: %w", d.tree.Pid, err, engine.ErrMoment).WithNext("try again, or move it with --mode cold")
	}
	if err != nil {
		return errs.WrapAs(errs.Failed, err, what, d.tree.Pid)
	}
	var list []threadRegisters
	d.vectors = map[int]calls.Registers{}
	onHost := map[int]calls.Registers{}
	for _, t := range threads {
		r, has := saved[d.idForCRIU(t)]
		if has {
			list = append(list, threadRegisters{t.innerTid, r})
		}
		if r.Vectors != nil {
			d.vectors[d.idForCRIU(t)], onHost[t.tid] = r, r
		}
	}
	d.handover.owe(onHost)
	return errs.WrapAs(errs.Failed, saveList(osfile.Path(d.s.images, "."), registersImage, list), what, d.tree.Pid)
}

// idForCRIU returns a thread's id in CRIU's pid namespace.
func (d *dump) idForCRIU(t stoppedThread) int {
	if d.insidePids {
		return t.innerTid
	}
	return t.tid
}

// putVectors gives the dumped tree its vector registers back while CRIU still traces it. The tree can then run even if
// CRIU and this process die.
func (d *dump) putVectors() error {
	if len(d.vectors) == 0 {
		return nil
	}
	if err := d.handover.Injector().PutRegisters(context.Background(), d.s.cmd.Process.Pid, d.vectors); err != nil {
		return errs.WrapAs(errs.Failed, err, "dump pid %d: put back its vector registers", d.tree.Pid)
	}
	d.handover.owe(nil)
	return nil
}

// registersOf returns the registers of the threads that were dumped, or restored from the images, by their ids on this
// host.
func registersOf(list []threadRegisters, threads []stoppedThread) map[int]calls.Registers {
	byImage, all := map[int]calls.Registers{}, map[int]calls.Registers{}
	for _, r := range list {
		byImage[r.Thread] = r.Registers
	}
	for _, t := range threads {
		if r, has := byImage[t.innerTid]; has {
			all[t.tid] = r
		}
	}
	return all
}

// readRegisters returns the registers in the images, of the threads that CRIU alone would restore wrongly. It refuses
// them if this processor lacks a thread's vector length.
func readRegisters(images string) ([]threadRegisters, error) {
	list, err := loadList[threadRegisters](images, registersImage)
	if err != nil {
		return nil, errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	usual, _ := unix.PrctlRetInt(unix.PR_SVE_GET_VL, 0, 0, 0, 0) // without SVE no length matches
	list = slices.DeleteFunc(list, func(r threadRegisters) bool {
		return int(r.VectorLength) == usual && !r.InheritsLength && r.Tagging == 0 && r.General == nil
	})
	fits := []uint16{0}
	for _, r := range list {
		if slices.Contains(fits, r.VectorLength) {
			continue
		}
		if !hasVectorLength(int(r.VectorLength)) {
			return nil, errs.New(errs.Refused, "restore: thread %d has SVE registers of %d bits, and this processor has none of that length: %w",
				r.Thread, 8*int(r.VectorLength), engine.ErrUnsupported).WithNext("choose a host with the source's kind of processor, or move it with --mode cold")
		}
		fits = append(fits, r.VectorLength)
	}
	return list, nil
}

// hasVectorLength reports whether a thread can get SVE registers of that many bytes. It asks for the next execve of a
// thread that makes none.
func hasVectorLength(bytes int) bool {
	return onDoomedThread([]func() error{func() error {
		got, err := unix.PrctlRetInt(unix.PR_SVE_SET_VL, uintptr(bytes|unix.PR_SVE_SET_VL_ONEXEC), 0, 0, 0)
		if err == nil && got&unix.PR_SVE_VL_LEN_MASK != bytes {
			return unix.EINVAL
		}
		return err
	}}) == nil
}

// mayHandOver fails if the restored tree needs registers that no handover would give it.
func (r *restore) mayHandOver() error {
	if len(r.registers) == 0 || r.engine.resumer == nil || r.freeze.Injector() != nil {
		return nil
	}
	return errs.New(errs.Failed, "restore: the injector has not started, and the service's threads need it for their registers")
}
