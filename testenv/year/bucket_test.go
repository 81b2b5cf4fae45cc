package year

import (
	"os"
	"strings"

	"drover/internal/model/reason"
	"drover/testenv/s3model"
)

// serveBucket makes the bucket for the off-site points of job, and gives the workers its keys.
func (w *world) serveBucket() error {
	l, err := w.desk.Listen(w.ctx, "tcp", deskAddress+":9000")
	if err != nil {
		return err
	}
	w.bucket = s3model.Serve(l, "backups")
	w.devices = append(w.devices, w.bucket)
	for _, m := range w.workers {
		if err := os.WriteFile(m.Path("/etc/drover/offsite.yaml"), w.bucket.Credentials(), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// table is a file of job that never changes, so that each new off-site point needs old objects for it.
var table = strings.Repeat("a row of the table\n", 1000)

func (w *world) writeTable() {
	if inCast("job") {
		dir := w.machine(defined("job").home).Path("/srv/job")
		w.must(os.Mkdir(dir, 0o755))
		w.must(os.WriteFile(dir+"/table", []byte(table), 0o644))
	}
}

// badBucket refuses requests for a while, or archives the packs. They stay archived until health tells of it.
func (w *world) badBucket(args []string) {
	switch args[0] {
	case "archives":
		w.intents.add(archived, "bucket")
		w.bucket.Archive(s3model.Packs)
	case "archives-unlisted":
		w.intents.add(archived, "bucket")
		w.intents.add(archived, "unlisted")
		w.bucket.ArchiveUnlisted(s3model.Packs)
	default:
		w.bucket.Fail(map[string]s3model.Fault{"denies": s3model.Denied(), "throttles": s3model.Throttled(), "breaks": s3model.Broken()}[args[0]])
		w.lasts(args)
		w.bucket.Heal()
	}
}

// repairBucket restores the archived objects if a problem in health is about the bucket.
func (s *settling) repairBucket(code string) {
	if s.intents.has(archived, "bucket") && (code == reason.OffsiteDamaged || code == reason.OffsiteFailing) {
		s.trace.note("the archived objects are restored")
		s.intents.drop(archived, "bucket")
		s.bucket.Heal()
	}
}

// offsiteReads checks the part of rule 3 that is about the bucket.
func (s *settling) offsiteReads() *obstacle {
	if s.workloads["job"].Offsite == nil {
		return nil
	}
	const file = scratch + "-table"
	a := s.typeIn(attention, "points", "cp", "job:/data/table", file, "--offsite")
	if got, _ := os.ReadFile(s.desk.Path(file)); !a.ok() || string(got) != table {
		s.trace.note("%s", a.complaint)
		return hindered(3, "health is ok, and the newest off-site point of job cannot be read")
	}
	s.trace.count("off-site points that were read", 1)
	return nil
}
