package attached

import (
	"slices"
	"testing"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/startfiles"
	"drover/worker/jobs"
	"drover/worker/records"
)

// decisions returns what an operator would have to accept.
func (f *findings) decisions() (all []string) {
	for _, one := range f.list {
		if one.Verdict == workerapi.NoGo {
			all = append(all, one.Decision)
		}
	}
	return all
}

func timer(name string) jobs.Candidate { return jobs.Candidate{Job: jobs.Job{Unit: name + ".timer"}} }

func TestARelatedJobThatFollowsNobodyRefuses(t *testing.T) {
	var f findings
	f.addJobs(survey{stay: []foundJob{
		{Candidate: timer("save")}, {Candidate: timer("report"), owner: "shop"}, {Candidate: timer("mail"), rival: "postfix.service"},
	}}, false)
	if got := f.decisions(); !slices.Equal(got, []string{"job:save.timer", "job:mail.timer"}) {
		t.Errorf("%v", got)
	}
}

func TestAJobOfTwoWorkloadsTiesThemFromBothSides(t *testing.T) {
	report := timer("report")
	report.Program.Commands = [][]string{{"tar", "c", "/var/lib/db"}}
	db := service{Service: jobs.Service{Name: "db", Dirs: []string{"/var/lib/db"}}}
	shop := service{Service: jobs.Service{Name: "shop"}}
	ofDB, ofShop := survey{stay: []foundJob{{Candidate: report, owner: "shop"}}}, survey{follow: []foundJob{{Candidate: report}}}
	if sharedJob(ofDB, shop) != "report.timer" || sharedJob(ofShop, db) != "report.timer" {
		t.Error("one could leave without the other")
	}
	db.spec.Jobs = []string{"report.timer" + workload.JobStays}
	if sharedJob(ofShop, db)+sharedJob(ofShop, shop) != "" {
		t.Error("it is tied to one that does without the job")
	}
}

func TestEachStartFileThatDiffersAndStaysRefuses(t *testing.T) {
	differs := func(at, obstacle string) startfiles.Difference {
		return startfiles.Difference{Root: startfiles.Root{Path: at}, Changes: []startfiles.Change{{To: startfiles.File{Path: at}}}, Obstacle: obstacle}
	}
	var f findings
	f.addDeclined(workload.Spec{Name: "db"}, "alpha", []startfiles.Difference{
		differs("/etc/db", ""), differs("/opt/db", "it is too large"), differs("/etc/ssl/db.key", "web uses it here"),
	})
	if got := f.decisions(); !slices.Equal(got, []string{"differs:/opt/db", "differs:/etc/ssl/db.key"}) {
		t.Errorf("%v", got)
	}
}

func TestATreeKeepsTheVersionsWithWhichItWasStarted(t *testing.T) {
	r := records.Record{Began: time.Now(), Packages: map[string]string{"db": "1"}}
	if got, _ := packagesOf(r, survey{}, workerapi.Inventory{}); got["db"] != "1" {
		t.Errorf("after a live move: %v", got)
	}
	r.Began = time.Time{}
	if got, _ := packagesOf(r, survey{}, workerapi.Inventory{}); len(got) > 0 {
		t.Errorf("after a restart: %v", got)
	}
}
