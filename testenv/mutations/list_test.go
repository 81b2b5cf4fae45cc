package mutations

// edit changes a text, which stands once in a file below the module's root.
type edit struct{ file, from, to string }

// breakage is one deliberate mistake.
type breakage struct {
	name  string
	edits []edit
	// test is the package whose tests catch it, and -run with a test's name if it is one of many. It is for what the simulator cannot catch: its
	// model does not go there, or another rule stands behind. "" is the simulator.
	test string
}

const (
	next      = "coordinator/moves/decide.go"
	proof     = "coordinator/moves/decide_proof.go"
	stays     = "coordinator/moves/decide_stays.go"
	steps     = "coordinator/record/migrations.go"
	table     = "internal/model/migration/table.go"
	programs  = "worker/move/rules/programs.go"
	verdict   = "worker/move/rules/verdict.go"
	takeup    = "worker/move/rules/takeup.go"
	otherwise = "worker/move/rules/else.go"
	past      = "worker/move/rules/past.go"
	lines     = "worker/move/journal/record.go"
	holds     = "worker/keeper/holds.go"
	ownership = "coordinator/record/workloads.go"
	lives     = "coordinator/services/decide.go"
	removal   = "coordinator/services/remove.go"
	recovered = "coordinator/record/protection.go"
	recovery  = "coordinator/protection/decide_recover.go"
)

var breakages = []breakage{
	{"COMMIT before the target is held", []edit{{next,
		"if v.Target.step() != workerapi.StepHeld {", "if v.Target.step() != workerapi.StepHeld && v.Target.step() != workerapi.StepStaged {"}}, ""},
	{"the verdict is not compared and set", []edit{
		{steps, "case m.Phase != t.From:\n\t\treturn m, w, conflict(\"migration %s is %s, not %s\", m.ID, m.Phase, t.From)\n\tcase !ok || w.Migration", "case !ok || w.Migration"},
		{steps, "m.Transitions = slices.Clip(m.Transitions)", "m.Transitions, m.Phase = slices.Clip(m.Transitions), t.From"}}, ""},
	{"a set has COMMIT before all are held", []edit{{"coordinator/record/set_moves.go", "\t\t\treturn nil, true\n", "\t\t\tcontinue\n"}}, "./testenv/sim/setsim"},
	{"a source of a set resumes while its copy lives", []edit{{"coordinator/record/set_moves.go",
		"return m.Phase == migration.Reclaimed && len(m.With) > 0", "return false"}}, "./testenv/sim/setsim"},
	{"a reboot of the target reclaims a cold move", []edit{{proof, "case v.cold():", "case v.cold() && !t.Rebooted:"}}, coldSim},
	{"a cold move serves before the journal says so", []edit{{"worker/move/rules/cold.go", "Program{WriteServes, Serve,", "Program{Serve, WriteServes,"}}, coldSim},
	{"ABORT after COMMIT", []edit{{table,
		"\t{Held, EvAbort, Aborted,", "\t{Committed, EvAbort, Aborted, \"\", \"\", \"\", \"\"},\n\t{Held, EvAbort, Aborted,"},
		{steps, "case w.Epoch != t.Epoch:", "case false:"}}, ""},
	{"COMMIT does not raise the epoch", []edit{{steps, "w.Owner, w.Epoch = m.Target, w.Epoch+1", "w.Owner = m.Target"}}, ""},
	{"the record does not look at a proposal's epoch", []edit{{steps, "case w.Epoch != t.Epoch:", "case false:"}}, "./coordinator/record"},
	{"a worker does not look at a verdict's epoch", []edit{{verdict, "if want := Brings(v, s.Epoch); epoch != want {", "if want := Brings(v, s.Epoch); false {"}}, "./worker/move/rules"},
	{"a deposed leader's order to open is taken", []edit{{verdict, "if req.Epoch < newest {", "if false {"}}, "./worker/move/rules"},
	{"a host that has rebooted opens what was admitted before", []edit{{verdict, "if req.Boot != \"\" && boot != \"\" && req.Boot != boot {", "if false {"}}, ""},
	{"a verdict is acted on before it is in the journal", []edit{{verdict,
		"p = join(Program{WriteVerdict, TellVerdict}, p)", "p = join(p, Program{WriteVerdict, TellVerdict})"}}, ""},
	{"the last word is sent before the journal knows that the tree is held", []edit{{programs,
		"{WriteFrozen, SendRest, AwaitFrozen, Finish, TellStaged}", "{WriteFrozen, SendRest, Finish, AwaitFrozen, TellStaged}"}}, ""},
	{"a release is told before it is in the journal", []edit{{programs,
		"{LetRun, Accept, SeeAlive, WriteRuled, TellReleased}", "{LetRun, Accept, SeeAlive, TellReleased, WriteRuled}"}}, ""},
	{"a source is ended at COMMIT", []edit{{programs, "\treturn Program{WriteRuled}\n", "\treturn join(endSource, Program{WriteRuled})\n"}}, ""},
	{"a source is confirmed without probation", []edit{{next, "\tcase !m.ProbationOver:\n", "\tcase false:\n"}}, ""},
	{"probation ends while memory is being filled in", []edit{{next, "case !m.ProbationOver && v.Target.Session.Filling != nil:", "case false:"}}, ""},
	{"a source is ended before its files are on the target's disk", []edit{{"worker/move/live_target.go",
		"f.All > 0 && !f.Over || unsynced", "f.All > 0 && !f.Over"}}, "./worker/move"},
	{"a restarted host takes files that it was sent for its own", []edit{{"worker/files/volumes/volume.go", "case !now.same(v.Dir):", "case now.IsZero():"}}, "./worker/files/volumes"},
	{"a volume's files are not written to the disk", []edit{{"worker/files/volumes/volume.go", "if err := unix.Syncfs(int(d.Fd())); err != nil {", "if err := error(nil); err != nil {"}},
		"./testenv/e2e/moves -run TestPowerCuts"},
	{"a rebooted target keeps the files of a tree that was reclaimed", []edit{{programs, "return Program{Discard} // a tree", "return nil // a tree"}}, ""},
	{"a rebooted source keeps the files of a tree that lives elsewhere", []edit{{verdict, "end = Program{Leave} // a tree", "end = nil // a tree"}}, ""},
	{"what is set aside is removed with what was brought", []edit{{"worker/files/volumes/within.go", "if Own(name) {", "if false {"}}, "./worker/files/volumes"},
	{"what is mounted in a volume is removed with it", []edit{{"worker/files/volumes/change.go", "O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV,", "O_CLOEXEC,"}}, "./worker/files/volumes"},
	{"a source's service manager can start a second copy", []edit{{programs, "Copying  = Program{Disarm, Copy}", "Copying  = Program{Copy}"}}, ""},
	{"a rebooted source's service stays disarmed", []edit{{programs, "return Program{Return} // a tree", "return nil // a tree"}}, "./worker/move/rules"},
	{"an old answer ends probation", []edit{{next, "v.Target.Asked.Before(end)", "v.Target.Seen.Before(end)"}}, "./coordinator/moves"},
	{"a target that has lost its tree ends probation", []edit{{next,
		"case !m.ProbationOver && v.Target.step() != workerapi.StepReleased:", "case !m.ProbationOver && v.Target.Absent:"}}, "./coordinator/moves"},
	{"RECLAIM because the target is silent", []edit{{proof, "\tcase t.Rebooted:\n", "\tcase !t.Lost.IsZero():\n\t\treturn reason.New(reason.HostSilent, \"it is silent\")\n\tcase t.Rebooted:\n"}}, ""},
	{"a reclaim discards what clients were told", []edit{{stays, "\treturn said.Unchanged\n", "\treturn true\n"}}, ""},
	{"a member without files takes its set back", []edit{{stays, "keepsFiles(m) || slices.ContainsFunc(s.Mates(m), keepsFiles)", "keepsFiles(m) || slices.ContainsFunc(s.Mates(m)[:0], keepsFiles)"}}, "./testenv/sim/setsim"},
	{"a service starts on files that a power cut has torn", []edit{{stays, "t.Known && t.Session.FilesOnDisk() &&", "t.Known &&"}}, "./coordinator/moves"},
	{"a source is given up that has the last files", []edit{{"coordinator/evidence/situation.go", "len(carried) > 0 && !a.target.Files", "false"}}, "./coordinator/evidence"},
	{"a tree that ended with an exit code has done its work", []edit{{proof, "t.Session.ExitCode != nil && *t.Session.ExitCode != 0", "false"}}, ""},
	{"RECLAIM after probation", []edit{
		{steps, "if ev == migration.EvReclaim && m.ProbationOver {", "if false {"},
		{next, "proof.Code != \"\" && !m.ProbationOver {", "proof.Code != \"\" {"}}, ""},
	{"a restarted worker thaws a frozen tree that its keeper has lost", []edit{{takeup, "Program{Freeze, Fence, TellFailed}", "Program{Unfence, Thaw, TellFailed}"}}, ""},
	{"a restarted worker gives back a tree that is held", []edit{{takeup,
		"return s.takenUp(\"\", Program{TellFrozen})", "return s.takenUp(WhileCopying, join(resumeTree, Program{TellFailed}))"}}, ""},
	{"a restarted worker releases a held copy", []edit{{takeup,
		"return s.takenUp(\"\", Program{TellHeld})", "return s.takenUp(\"\", join(releaseTree, Program{TellReleased}))"}}, ""},
	{"a restarted worker says that a tree lives without a look", []edit{{takeup, "Program{SeeAlive, TellReleased}", "Program{TellReleased}"}}, "./worker/move"},
	{"a worker that died while it removed a copy cannot prove it dead", []edit{{takeup, "Program{NoteDead, TellFailed}", "Program{TellFailed}"}}, ""},
	{"a copy whose engine died at the release is left", []edit{{otherwise, "return join(makeDead, Program{TellFailed}), false", "return Program{TellFailed}, false"},
		{programs, "case a == release && s.Broken && !s.Gone:", "case false:"}}, ""},
	{"an abort in the middle of a dump forgets the hold", []edit{{programs,
		"\treturn resumeTree // whether", "\tif !s.Holds {\n\t\treturn Program{StopCopying, Unfence, Thaw, Return, DropImages}\n\t}\n\treturn resumeTree // whether"}}, ""},
	{"a verdict that was acted on is acted on again", []edit{{verdict, "case s.Verdict == v && s.Ruled:", "case false:"}}, "./worker/move/rules"},
	{"an undone copy is not removed", []edit{{programs, "= Program{Refuse, Discard}", "= Program{Refuse}"}}, ""},
	{"a COMMIT in the journal is forgotten by a Reclaim", []edit{{past, "p.committed = p.committed || p.Ruling.Verdict == migration.Commit", "p.committed = p.Ruling.Verdict == migration.Commit"}}, "./worker/move/rules"},
	{"the torn end of a journal is taken for damage", []edit{{lines, "case err != nil && last:", "case false && last:"}}, ""},
	{"a journal's record is taken without its checksum", []edit{{lines, "if err != nil || uint32(want) != crc32.Checksum(body, castagnoli) {", "if err != nil || want == 1 {"}}, "./worker/move/journal"},
	{"a dump that goes on passes for no hold", []edit{{holds, "\t\tif work == nil {\n", "\t\tif true {\n"}}, "./worker/keeper"},
	{"a hold is kept that nobody has heard of", []edit{{holds, "\tif cl.unwanted() {\n", "\tif false {\n"}}, "./worker/keeper"},
	{"a workload is given away while it is not known whether it was started", []edit{{ownership, "if w.Life == Starting && (s.returns() || w.Owner != r.Owner) {", "if false {"}}, ""},
	{"a refused restore takes the ownership", []edit{{lives, "return record.WorkloadReturn{Name: w.Name, Epoch: w.Epoch}", "return Ended(w, st)"}}, "./coordinator/services"},
	{"a workload is removed in place of a copy", []edit{{removal, "case w.Owner == o.Host:", "case false:"}}, "./coordinator -run InPlaceOfACopy"},
	{"the last files of a workload go with it", []edit{{removal, "return left.State != workload.Fenced || owners.Epoch < left.Epoch", "return false"}}, "./coordinator"},
	{"a host is removed with the only copy of a file", []edit{{"coordinator/services/local.go", "if item.OnlyHere {", "if false {"}}, "./coordinator -run OnlyCopyOfAnything"},
	{"a tree that was lost with its host lives on in the record", []edit{{lives, "if ended && st.Epoch < w.Epoch", "if false && ended"}}, ""},
	{"a tree runs on whose workload was given to another host", []edit{{lives,
		"lives && (w.Owner != host || w.Ended()) && w.Epoch > st.Epoch", "false && lives"}}, ""},
	{"a workload that lives is given to a host with a restore point", []edit{{recovered, "if r.Off != \"\" && (!was.Ended()", "if (!was.Ended()"}}, "./coordinator/record"},
	{"a host that was taken for dead once is dead for ever", []edit{{recovery, "!w.Vouched() && ", ""}}, "./coordinator -run NeedsAWordAgain"},
	{"a host that sends restore points is taken for switched off", []edit{{recovery, "if again <= 0 || ", "if true || "}}, "./coordinator -run OnlyCutOff"},
	{"a host that is back goes on with its tree while the workload is moved", []edit{{lives, "return !takesPart && lives", "return !takesPart && m.ID == \"\" && lives"}}, "./coordinator/services"},
	{"silence proves a host dead", []edit{{recovery, "case silent && off == \"\":", "case silent:\n\t\treturn Ended, nil\n\tcase false:"},
		{recovered, "if r.Off != \"\" && (!was.Ended()", "if (!was.Ended()"}}, ""},
	{"a workload is recovered from its oldest restore point", []edit{{recovery, "return b.Compare(a.Point)", "return a.Compare(b.Point)"}}, ""},
	{"a restore point is the newest by a clock that was ahead", []edit{{"worker/api/points.go", "cmp.Compare(p.Epoch, q.Epoch), cmp.Compare(p.Number, q.Number), ", ""}}, "./coordinator/protection"},
	{"a recovery goes on to a time that an earlier one has undone", []edit{{recovery, "Time: r.Point}) > 0", "Time: r.Point}) > 1"}}, "./coordinator/protection"},
	{"a recovery that failed cannot be repeated", []edit{{ownership, "w.Before.Owner, w.Before.Life, w.Epoch+1", "w.Before.Owner, Starting, w.Epoch+1"}}, ""},
	{"a restore point that came damaged counts", []edit{{"worker/points/wire.go", "if end.SHA256 != f.digest() {", "if false {"}}, "./worker/points"},
	{"a stopped tree goes on beside a recovered one", []edit{{"coordinator/services/copies.go", "if w.Ended() { // its", "if false { // its"}}, "./coordinator -run FencedTreeDoesNot"},
	{"a tree runs on before those that share its instant stand still", []edit{{"worker/barrier/instant.go",
		"\tp.shared, err = p.meet(ctx, allFrozen, maxStill, at)\n", "\tp.shared = at\n"}},
		"./worker/points -run OneInstant"},
	{"a restore point replaces the last that others have, too", []edit{{"worker/points/receive.go", "Apart: len(o.With) > 0", "Apart: false"}},
		"./worker/points -run Group"},
	{"a workload goes back to an instant that others miss", []edit{{"coordinator/protection/decide_together.go", "return p.Apart && ", "return false && "}},
		"./coordinator/protection"},
	{"a tree that lives stays dead in the record", []edit{{lives, "w.Life != record.Started && now.Sub(w.Since) > status.ReportDelay", "false"}}, "./coordinator/services"},
	{"a closed socket ends a hold", []edit{{holds, "\t\tcase <-cl.gone:\n\t\tcase <-cl.ctx.Done():\n", "\t\tcase <-cl.gone:\n\t\t\t_ = h.Abort(ctx)\n\t\tcase <-cl.ctx.Done():\n"}}, "./worker/keeper"},
}
