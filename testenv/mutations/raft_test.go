package mutations

const (
	raftIncoming  = "coordinator/consensus/incoming.go"
	raftTransport = "coordinator/consensus/transport.go"
	raftLead      = "coordinator/consensus/lead.go"
	raftGuards    = "coordinator/consensus/guardedlog.go"
	raftTests     = "./coordinator/consensus -run "
)

func init() { breakages = append(breakages, raftBreakages...) }

// raftBreakages each take away a guard against a fault of hashicorp/raft. One that is no longer caught after an upgrade of
// the library may be needless.
var raftBreakages = []breakage{
	{"raft: heartbeats change the term beside the main loop", []edit{
		{raftIncoming, "SetHeartbeatHandler(func(raft.RPC)) {}", "SetHeartbeatHandler(f func(raft.RPC)) { t.NetworkTransport.SetHeartbeatHandler(f) }"},
		{raftIncoming, "t.NetworkTransport.SetHeartbeatHandler(func(rpc", "func(any) {}(func(rpc"},
	}, raftTests + "DeposedLeaderWrites"},
	{"raft: heartbeats wait for the disk", []edit{{raftIncoming, "ok && req.Term == n.raft.CurrentTerm()", "ok && false"}}, raftTests + "SlowDisksCost"},
	{"raft: a follower commits beyond the request", []edit{{raftIncoming, "min(req.LeaderCommitIndex, lastIndexOf(&req))", "min(req.LeaderCommitIndex)"}},
		raftTests + "CommitsOnly"},
	{"raft: a request cannot begin within a snapshot", []edit{{raftIncoming, "if !hasPrevious &&", "if false &&"}}, raftTests + "MayComeTwice"},
	{"raft: every snapshot empties the log", []edit{{raftIncoming, "if end.Index > n.raft", "if true || end.Index > n.raft"}}, raftTests + "LateSnapshot"},
	{"raft: a node goes on with a log that a snapshot has replaced", []edit{{raftIncoming, "n.LogEnd() != end", "false"}}, raftTests + "SnapshotReplaces"},
	{"raft: a log that contradicts the snapshot is kept", []edit{{"coordinator/consensus/offline.go", "entry.Term == all[0].Term", "true"}},
		raftTests + "SnapshotReplaces"},
	{"raft: a vote is written in two steps", []edit{{"coordinator/consensus/store.go", "if bytes.Equal(key, voteTermKey) {", "if false {"},
		{"coordinator/consensus/store.go", "if bytes.Equal(key, voteForKey) {", "if bytes.Equal(key, nil) {"}}, raftTests + "VoteThatIsCutShort"},
	{"raft: a node goes on without the entries that it has deleted", []edit{{raftGuards, "(truncated || configures)", "(truncated && false || configures)"}},
		raftTests + "CannotReplace"},
	{"raft: a leader goes on with members that are in no log", []edit{{raftGuards, "(truncated || configures)", "(truncated || configures && false)"}},
		raftTests + "CannotLog"},
	{"raft: requests are pipelined", []edit{{raftTransport, "MaxRPCsInFlight: 1", "MaxRPCsInFlight: 2"}}, raftTests + "HasRejected"},
	{"raft: a rejected heartbeat counts as contact", []edit{{raftTransport, "resp.Term > req.Term &&", "false &&"}}, raftTests + "LaterTerm"},
	{"raft: Raft confirms the leader", []edit{{raftLead, "\tbefore := n.transport.sent.Load()\n",
		"\tbefore := uint64(0)\n\tif err := n.raft.VerifyLeader().Error(); true {\n\t\treturn n.notLeader(err)\n\t}\n"}}, raftTests + "ConfirmedOnly"},
	{"raft: Raft transfers the lead", []edit{{"coordinator/consensus/members.go", "n.handOver(ctx, func(name string) bool { return name == p.Name })",
		"awaitFuture(ctx, n.raft.LeadershipTransferToServer(raft.ServerID(p.Name), p.raft()))"}}, raftTests + "Interrupted"},
	{"raft: a leader whose disk hangs stays", []edit{{raftLead, "if !n.Leads() || n.store", "if true || n.store"}}, raftTests + "DiskHangs"},
}
